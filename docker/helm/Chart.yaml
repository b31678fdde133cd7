apiVersion: v2
name: paxlock
description: A distributed lock server that speaks the Redis protocol
version: 0.16.0
appVersion: 0.16.0
kubeVersion: ">=1.31.0-0"
