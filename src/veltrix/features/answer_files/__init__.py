"""Upload, download and deletion of files that are submitted as answers in a registration form."""
