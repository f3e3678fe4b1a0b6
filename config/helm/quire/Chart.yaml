apiVersion: v2
name: quire
description: Replicated SQLite, with TLS, users and rolling schema upgrades
version: 0.1.0
# For the `sleep` before a stop. The image has no such program.
kubeVersion: ">=1.30.0-0"
