/** The parts that the units and install scripts of nodes and agents share. */

export const SANDBOX = `# The sandbox. Do not add MemoryDenyWriteExecute, because Node.js compiles code at run time.
UMask=0077
NoNewPrivileges=yes
CapabilityBoundingSet=
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
LockPersonality=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM`;

/** The start of an install script. It changes nothing on the machine. */
export function installChecks(target: string, configuration: string): string {
  return `set -eu
cd "$(dirname "$0")"
fail() { echo "install.sh: $*" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "run this script as root"

# systemd looks for programs only in these directories.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
paxlock --version >/dev/null || fail "install paxlock in /usr/local/bin or /usr/bin"

target=${target}
if [ -e $target/${configuration} ] && ! cmp -s $target/${configuration} $target/.as-installed &&
  ! cmp -s $target/${configuration} ${configuration}; then
  fail "$target/${configuration} was edited on this machine; copy the changes to this directory's ${configuration}, and delete the edited file"
fi`;
}

/** The lines of an install script that create the service's user, and copy files that only root and it can read. */
export function installFiles(
  user: string,
  configuration: string,
  others: readonly string[],
): string {
  return `id ${user} >/dev/null 2>&1 ||
  useradd --system --user-group --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin ${user}
group=$(id -g ${user})
install -d -g "$group" -m 750 $target
install -C -g "$group" -m 640 -t $target ${[configuration, ...others].join(" ")}
install -m 600 ${configuration} $target/.as-installed`;
}

/**
 * The lines of an install script that fail if a started service keeps exiting. They wait until the command `probe`
 * succeeds. A service that only stays silent causes a warning, because it may be waiting for other machines.
 * A last problem that contains one of the `fatal` texts is a failure.
 */
export function awaitService(unit: string, probe: string, fatal: readonly string[] = []): string {
  const patterns = fatal.map((text) => `*"${text}"*`).join(" | ");
  const check = patterns === "" ? "" : `case $problem in ${patterns}) fail "$problem" ;; esac; `;
  return `restarts() { systemctl show --property=NRestarts --value ${unit}; }
before=$(restarts)
attempts=0
until problem=$(${probe} 2>&1); do
  # One restart may still be due to the earlier files.
  if systemctl is-failed --quiet ${unit} || [ "$(restarts)" -gt $((before + 1)) ]; then
    journalctl --unit ${unit} --priority warning --lines 5 --output cat --no-pager >&2 || true
    fail "${unit} does not stay running; see: journalctl -u ${unit}"
  fi
  attempts=$((attempts + 1))
  [ $attempts -lt 15 ] || { ${check}echo "install.sh: warning: $problem" >&2; break; }
  sleep 1
done`;
}
