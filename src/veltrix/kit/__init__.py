"""What all pages are made of: macros, layouts, one stylesheet and one script."""
