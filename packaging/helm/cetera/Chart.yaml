apiVersion: v2
name: cetera
description: An etcd-compatible key-value store that manages its own members
type: application
version: 0.4.0
appVersion: "0.4.0"
keywords: [etcd, key-value, raft]
