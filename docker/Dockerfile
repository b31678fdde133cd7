# A Paxlock node: docker build -f docker/Dockerfile -t paxlock .
#
# Before the first start of a new cluster, allow the node to bootstrap once:
#   docker run --rm -v paxlock:/var/lib/paxlock --entrypoint touch paxlock bootstrap.signal
#
# BASE  any glibc-based image with Node 20.12 or later
# APP   build: installs and compiles in the image; needs access to the npm registry
#       checkout: copies dist and node_modules from the checkout, for builders without network
#       access; first run: npm ci && npm run build && npm prune --omit=dev
#       and, for history in MongoDB: npm install --omit=dev --save-prod mongodb@6
ARG BASE=node:26-bookworm-slim
ARG APP=build

FROM ${BASE} AS build
WORKDIR /opt/paxlock
COPY package.json package-lock.json ./
RUN npm ci --no-audit --no-fund
COPY tsconfig.json ./
COPY .build .build
COPY src src
# Keep the MongoDB driver, which the npm package leaves to its users. The lock file selects its version.
RUN npm pkg set 'dependencies.mongodb=*' && npm pkg delete devDependencies.mongodb
RUN npm run build && npm prune --omit=dev && rm -rf .build src tsconfig.json

FROM ${BASE} AS checkout
WORKDIR /opt/paxlock
COPY package.json ./
COPY node_modules node_modules
COPY dist dist

FROM ${APP} AS app
# Remove type declarations and source maps, which are a quarter of the size of the dependencies.
RUN ["node", "-e", "const fs = require('fs'); for (const file of fs.readdirSync('node_modules', { recursive: true })) if (/[.](map|d[.][cm]?ts)$/.test(file)) fs.rmSync('node_modules/' + file)"]

FROM ${BASE}
# A numeric user id lets an orchestrator verify that the container does not run as root.
# A new volume takes the owner of its mount point. compose.yaml uses the second directory.
RUN mkdir -p /var/lib/paxlock /var/lib/paxlock-bootstrapped && chown 10001:10001 /var/lib/paxlock* && chmod 700 /var/lib/paxlock*
COPY --from=app /opt/paxlock /opt/paxlock
RUN mkdir -p /usr/local/bin && ln -s /opt/paxlock/dist/cli/main.js /usr/local/bin/paxlock
USER 10001:10001
WORKDIR /var/lib/paxlock
# Options for paxlock serve. Without a password, the node accepts only clients in the same container.
ENV NODE_ENV=production PAXLOCK_DIR=/var/lib/paxlock PAXLOCK_BIND=* PAXLOCK_LOG_FORMAT=json
VOLUME /var/lib/paxlock
# The client port, and the peer port if PAXLOCK_PEERS is set.
EXPOSE 6379 16379
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s --retries=3 \
  CMD ["node", "/opt/paxlock/dist/cli/main.js", "status", "--quick"]
ENTRYPOINT ["node", "/opt/paxlock/dist/cli/main.js"]
CMD ["serve"]
