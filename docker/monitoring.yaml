# All services are in compose.yaml. This file has no effect; it keeps commands that name both files working.
networks: { default: {} }
