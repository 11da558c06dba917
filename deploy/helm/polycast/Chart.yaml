apiVersion: v2
name: polycast
description: A Polycast agent on each node, and seeds that fetch for all. Files and container images reach every node for about one copy.
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: '>=1.22.0-0'
