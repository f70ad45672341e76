apiVersion: v2
name: troupe
description: A troupe cluster, which speaks etcd's v3 API. It forms, grows and replaces lost members by itself.
type: application
version: 0.14.0
appVersion: 0.14.0
kubeVersion: ">=1.27.0-0"
keywords: [etcd, key-value]
annotations:
  licenses: Apache-2.0
