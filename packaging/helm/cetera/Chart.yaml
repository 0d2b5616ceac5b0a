apiVersion: v2
name: cetera
description: An etcd-compatible key-value store that manages its own members
type: application
version: 0.1.0
appVersion: "0.1.3"
keywords: [etcd, key-value, raft]
