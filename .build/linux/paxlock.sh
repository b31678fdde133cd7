#!/bin/bash -p
# Runs Paxlock with its own Node.js. Links are resolved once, so the process keeps its files when a link changes.
# dash would drop variables with names such as a.b, which the jobs of `paxlock exec` may need. -p ignores BASH_ENV.
launcher=$(command -p readlink -f -- "$0") || exit
exec "${launcher%/*/*}/runtime/node" "${launcher%/*/*}/dist/cli/main.js" "$@"
