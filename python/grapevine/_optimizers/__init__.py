"""What the package has to know about the script's optimisers, and the hooks around their steps."""
