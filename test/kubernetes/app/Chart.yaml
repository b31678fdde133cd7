apiVersion: v2
name: counter
description: An application with the sidecar, for the tests of the chart
version: 1.0.0
dependencies:
  - { name: paxlock, version: "*", repository: "file://../../../docker/helm" }
