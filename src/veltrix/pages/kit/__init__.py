"""The UI kit shared by all pages: macros, layouts, one stylesheet and one script."""
