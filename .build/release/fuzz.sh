#!/usr/bin/env bash
# Checks that the fuzzer finds its planted bugs, and then searches for new ones for FUZZ_MINUTES (default 20).
set -euo pipefail
cd "$(dirname "$0")/../.."

# The native addon of Jazzer.js needs glibc 2.38. On an older system, test/fuzz/jazzer.ts uses this copy.
if ! node -e 'require("@jazzer.js/core")' 2>/dev/null && [[ ! -d .tmp/glibc ]]; then
  micromamba create -y -q -p "$PWD/.tmp/glibc" -c conda-forge sysroot_linux-64=2.39 libstdcxx
fi

npm run --silent fuzz -- --planted
# The nightly workflow sets SEED_PREFIX, so that an unchanged commit gets new inputs.
seed=()
if [[ -n ${SEED_PREFIX-} ]]; then
  seed=(--seed=$((1 + $(cksum <<<"$SEED_PREFIX" | cut -d' ' -f1) % 2 ** 30)))
fi
npm run --silent fuzz -- --minutes="${FUZZ_MINUTES:-20}" "${seed[@]}"
