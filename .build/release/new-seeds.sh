#!/usr/bin/env bash
# Runs each kind of simulation on two cores, with seeds that no earlier product has seen.
# The seeds follow from the contents of src, so a fix to a checker repeats them, and the date does not matter.
# SEED_PREFIX selects other seeds, as the nightly workflow does.
set -euo pipefail
cd "$(dirname "$0")/../.."
seed=${SEED_PREFIX:-new-$(git rev-parse --short=8 HEAD:src)}

series() {
  local shards=() status=0
  echo "== npm run sim -- --seed=$seed $*"
  for shard in 1/2 2/2; do
    "${SIMULATOR_NODE:-node}" --import tsx test/sim/launch.ts \
      --seed="$seed" "$@" --shard=$shard --keep-going --no-minimise &
    shards+=($!)
  done
  for shard in "${shards[@]}"; do wait "$shard" || status=1; done
  return $status
}

# A background job of a script ignores Ctrl-C.
trap 'jobs -p | xargs -r kill' EXIT
failed=0
series --runs=2000 --agents=any || failed=1
series --runs=1000 --real-clients || failed=1
series --runs=600 || failed=1
series --runs=600 --placement=any --short || failed=1
series --runs=600 --recovery=any --short || failed=1
series --runs=200 --lasting=any || failed=1
exit $failed
