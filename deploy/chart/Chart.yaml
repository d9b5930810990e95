apiVersion: v2
name: etched
description: An etcd-compatible key-value store
type: application
version: 0.2.0
appVersion: 0.2.0
# The pods' preStop hook sleeps without a shell.
kubeVersion: ">=1.30.0-0"
annotations:
  artifacthub.io/license: Apache-2.0
