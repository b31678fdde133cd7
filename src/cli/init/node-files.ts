/** The texts of a node's directory, other than its certificates and password. */
import { isIP } from "node:net";
import { BOOTSTRAP_SIGNAL, DATA_FILE, RESTORE_SIGNAL } from "../../storage/format.ts";
import { peersOf, type Cluster, type Member } from "./cluster.ts";
import type { Files } from "./directory.ts";
import { awaitService, installChecks, installFiles, SANDBOX } from "./systemd.ts";

export const NODE_CONF = "node.conf";

/** How a node's empty data directory becomes part of the cluster. */
export type FirstStart = "bootstrap" | "restore" | "join";

const DATA = "/var/lib/paxlock";

const OWN_START = "# This node.";
const OWN_OPTIONS =
  /^[ \t]*(node-id|cluster-id|peers|join|bind|peer-bind|announce-host|zone)[ \t]/i;

/** The options that are the same on all nodes. */
export function sharedOptions({ ports }: Cluster): string {
  return `# Relative paths start at the directory of this file. "paxlock help serve" explains all options.
paths-relative-to config-file

# Mount the node's disk here. The unit lets the node write nowhere else.
dir ${DATA}

# A node that has lost its data exits, so that it cannot start a second cluster.
bootstrap no

# The password of the administrator, who is the user "default".
requirepass-file password

# Every port uses TLS: for clients and agents, Sentinel clients, Cluster clients, and the dashboard and metrics.
port 0
tls-port ${ports["tls-port"]}
sentinel-port ${ports["sentinel-port"]}
cluster-port ${ports["cluster-port"]}
https-port ${ports["https-port"]}
tls-cert-file node.pem
tls-key-file node.key
tls-ca-cert-file ca.pem
tls-auth-clients no

# Nodes accept only peers with a certificate from the cluster's CA.
peer-tls-cert node.pem
peer-tls-key node.key
peer-tls-ca ca.pem
`;
}

/** Removes the options of one node from its configuration, and keeps the administrator's other changes. */
export function sharedPart(configuration: string): string {
  const lines = configuration
    .split("\n")
    .filter((line) => line !== OWN_START && !OWN_OPTIONS.test(line));
  return lines.join("\n").trimStart();
}

export function nodeFiles(
  cluster: Cluster,
  member: Member,
  start: FirstStart,
  shared: string,
): Files {
  const { id, host } = member;
  const own = [
    OWN_START,
    `node-id ${id}`,
    `cluster-id ${cluster.id}`,
    `peers ${peersOf(cluster)}`,
    // Many systems resolve their own name to a loopback address.
    ...(isIP(host) === 0
      ? ["bind *", `peer-bind *:${cluster.ports["peer-port"]}`]
      : [`bind ${host}`]),
    ...(start === "join" ? ["join yes"] : []),
  ];
  return {
    [NODE_CONF]: `${own.join("\n")}\n\n${shared}`,
    "install.sh": installScript(member, start),
    "backup.sh": BACKUP_SCRIPT,
    "paxlock.service": NODE_UNIT,
    "paxlock-backup.service": BACKUP_UNIT,
    "paxlock-backup.timer": BACKUP_TIMER,
  };
}

function installScript({ id, host }: Member, start: FirstStart): string {
  const signal = start === "restore" ? RESTORE_SIGNAL : BOOTSTRAP_SIGNAL;
  const firstStart =
    start === "join"
      ? `[ $# = 0 ] || fail "this node joins a running cluster, so the script takes no argument"
paxlock check --config ${NODE_CONF}`
      : `case "$*" in
  "")
    [ -e ${DATA}/${DATA_FILE} ] || [ -e ${DATA}/${signal} ] ||
      fail "${DATA} holds no data. If node ${id} has lost its disk, use paxlock init --replace ${id}. Add --bootstrap only at the first start of the cluster"
    paxlock check --config ${NODE_CONF}
    ;;
  --bootstrap) paxlock check --config ${NODE_CONF} --bootstrap yes ;;
  *) fail "the only option is --bootstrap" ;;
esac`;
  const bootstrap = `
# The node deletes this file once the cluster has formed.
if [ $# = 1 ] && [ ! -e ${DATA}/${DATA_FILE} ]; then
  install -o "$user" -g "$group" -m 600 /dev/null ${DATA}/${signal}
fi
`;
  const usage = `# Add --bootstrap at the first start of the cluster, and never again.\n`;
  return `#!/bin/sh
# Installs and starts node ${id} on ${host}. Run it again to install changed files; it does not restart the node.
${start === "join" ? "" : usage}${installChecks("/etc/paxlock", NODE_CONF)}

${firstStart}

${installFiles("paxlock", NODE_CONF, ["password", "ca.pem", "node.key", "node.pem", "backup.sh"])}
user=$(id -u paxlock)
install -d -o "$user" -g "$group" -m 700 ${DATA} /var/backups/paxlock
${start === "join" ? "" : bootstrap}
install -m 644 -t /etc/systemd/system paxlock.service paxlock-backup.service paxlock-backup.timer
systemctl daemon-reload
systemctl enable --now paxlock.service paxlock-backup.timer

${awaitService("paxlock.service", `paxlock call PING --config $target/${NODE_CONF} --timeout 5s`)}
echo "Installed node ${id}. Delete $PWD, which contains secrets. For the log, run: journalctl -u paxlock"
`;
}

const NODE_UNIT = `[Unit]
Description=Paxlock node
Wants=network-online.target
After=network-online.target
# Keep retrying, because the node's address may arrive late at boot.
StartLimitIntervalSec=0

[Service]
ExecStart=paxlock serve --config /etc/paxlock/${NODE_CONF}
User=paxlock
StateDirectory=paxlock
StateDirectoryMode=0700
Restart=on-failure
RestartSec=1
# After this exit code, the node must not serve with its data directory.
RestartPreventExitStatus=78
TimeoutStopSec=30
LimitNOFILE=20000

${SANDBOX}

[Install]
WantedBy=multi-user.target
`;

const BACKUP_UNIT = `[Unit]
Description=Backup of the Paxlock cluster
After=paxlock.service

[Service]
Type=oneshot
ExecStart=/bin/sh /etc/paxlock/backup.sh
User=paxlock
ReadWritePaths=/var/backups/paxlock
TimeoutStartSec=30min
Nice=10

${SANDBOX}
`;

const BACKUP_TIMER = `[Unit]
Description=Hourly backup of the Paxlock cluster

[Timer]
OnCalendar=hourly
# Every node keeps its own backups, so they should not all start at once.
RandomizedDelaySec=20min

[Install]
WantedBy=timers.target
`;

const BACKUP_SCRIPT = `#!/bin/sh
# Writes a dated backup of the whole cluster, and deletes old ones. paxlock-backup.timer runs it.
set -eu

# The newest backup is always kept. The size limit protects the disk, which the node may share.
keep_files=168
keep_kilobytes=3000000

cd /var/backups/paxlock
rm -f unverified .*.partial
paxlock backup unverified --config /etc/paxlock/${NODE_CONF}
paxlock backup --verify unverified
newest=paxlock-$(date -u +%Y%m%dT%H%M%SZ).backup
mv unverified "$newest"
echo "The backup is $PWD/$newest."

files=0
kilobytes=0
for file in $(printf '%s\\n' paxlock-*Z.backup | sort -r); do
  files=$((files + 1))
  kilobytes=$((kilobytes + $(wc -c <"$file") / 1000))
  if [ $files -gt $keep_files ] || [ $kilobytes -gt $keep_kilobytes ]; then
    [ "$file" = "$newest" ] || rm "$file"
  fi
done
`;
