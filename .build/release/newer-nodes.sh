#!/usr/bin/env bash
# Runs the tests that a newer Node could break. It needs a build, and downloads each Node from the npm registry.
set -euo pipefail
cd "$(dirname "$0")/../.."
export PAXLOCK_TEST_BUILT=1
unset SERVER_NODE SIMULATOR_NODE

# Paxos, the machine, the replica and the router use no Node APIs, so only the engine could break them. A seed must
# give the same digest under every Node, because replicas would otherwise diverge.
digest_of() {
  node --import tsx test/sim/launch.ts --seed=ci-digest --ticks=20000 --lock-clients=8 --trace=off |
    grep '^digest '
}
digest=$(digest_of)
platform=$(node -p '`node-${process.platform}-${process.arch}`')

for major in 24 26; do
  echo "== node $major"
  mkdir -p ".tmp/node-$major"
  npm install --prefix ".tmp/node-$major" --no-save --no-package-lock --no-audit --no-fund \
    --ignore-scripts "$platform@$major"
  PATH=$PWD/.tmp/node-$major/node_modules/$platform/bin:$PATH
  [[ $(node --version) == v$major.* ]]
  node --import tsx test/support/run.ts e2e test/support/paxlock-process server/small-heap server/admission/accept-backlog transport/socket-options
  node --import tsx test/support/run.ts unit script/generated script/pinned-results
  if [[ $(digest_of) != "$digest" ]]; then
    echo "the simulator runs a seed differently under $(node --version)"
    exit 1
  fi
done

# All other unit tests run again under the newest Node.
mapfile -t folders < <(ls -d test/*/ | grep -vE '^test/(cluster|group|machine|paxos|replica|router|sim|tidy)/$')
node --import tsx test/support/run.ts unit "${folders[@]}" test/machine/script/
node --import tsx test/support/run.ts e2e upgrade/old-folders upgrade/migration
