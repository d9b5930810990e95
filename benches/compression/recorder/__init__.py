"""The users and the kubelets of a control plane whose writes are recorded."""
