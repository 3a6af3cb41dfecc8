"""The model's weights and the training state, and how they travel between the script and its sidecar."""
