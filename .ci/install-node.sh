#!/usr/bin/env bash
# Installs Node.js 26 in .tmp/node-26, for the servers and simulations of CI and of a release.
set -euo pipefail
cd "$(dirname "$0")/.."
mkdir -p .tmp/node-26
npm install --prefix .tmp/node-26 --no-save --no-package-lock --no-audit --no-fund \
  --ignore-scripts "node-linux-$(node -p process.arch)@26"
