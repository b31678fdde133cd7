# The JavaScript of counter.ts. It runs in Paxlock's image, which has ioredis.
program: ""
paxlock:
  image: { repository: paxlock, tag: a }
  sidecar:
    secret: billing-paxlock
    resources: { requests: { cpu: 10m } }
