/** The systemd units of an application's agent, and the script that installs them. */
import type { Files } from "./directory.ts";
import { RELAY_FILE_NAMES } from "./relay-files.ts";
import { awaitService, installChecks, installFiles, SANDBOX } from "./systemd.ts";

export const AGENT_CONF = "agent.conf";

export const IDENTITY_DIRECTIVE = "cluster-identity";

/** Returns the name of the agent's units, and of its directory in `/etc`. */
export function agentUnit(name: string): string {
  return `paxlock-agent-${name}`;
}

/** `secrets` names the files that are installed with the configuration. */
export function agentUnitFiles(
  name: string,
  port: number,
  secrets: readonly string[],
  hasRelay: boolean,
): Files {
  return {
    "install.sh": installScript(name, secrets, hasRelay),
    [`${agentUnit(name)}.service`]: serviceUnit(name),
    [`${agentUnit(name)}.socket`]: socketUnit(name, port),
  };
}

function socketUnit(name: string, port: number): string {
  return `# Holds the agent's port from early boot and while the agent restarts, so that no other program can take it.
[Unit]
Description=Port of the Paxlock agent of ${name}

[Socket]
# install.sh replaces the addresses with those of ${AGENT_CONF}.
ListenStream=127.0.0.1:${port}
ListenStream=[::1]:${port}
BindIPv6Only=ipv6-only
# An address may not exist yet, or IPv6 may be disabled.
FreeBind=yes
Backlog=4096
# Keep the port however often the agent fails.
TriggerLimitIntervalSec=0

[Install]
WantedBy=sockets.target
`;
}

function serviceUnit(name: string): string {
  const unit = agentUnit(name);
  const command = `paxlock agent --config /etc/${unit}/${AGENT_CONF}`;
  return `[Unit]
Description=Paxlock agent of ${name}
Requires=${unit}.socket
After=network.target ${unit}.socket
StartLimitIntervalSec=0

[Service]
ExecStart=${command}
# A unit with After=${unit}.service starts once the agent is ready, or after 30 seconds.
ExecStartPost=-${command} --ready --wait 30s
ExecReload=/bin/sh -c "kill -HUP $MAINPID"
User=paxlock-agent
StateDirectory=${unit}
StateDirectoryMode=0700
Restart=on-failure
RestartSec=1
# The agent arms the watchdog itself, and is restarted if it is frozen for 10 seconds.
NotifyAccess=all
WatchdogSignal=SIGKILL
TimeoutStopSec=30
LimitNOFILE=20000

${SANDBOX}

[Install]
WantedBy=multi-user.target
`;
}

const INSTALL_RELAY_FILES = `
# The relay's files are optional. Delete them from this directory once ${AGENT_CONF} no longer names them.
for file in ${Object.values(RELAY_FILE_NAMES).join(" ")}; do
  if [ -e $file ]; then install -C -g "$group" -m 640 -t $target $file; else rm -f $target/$file; fi
done`;

function installScript(name: string, secrets: readonly string[], hasRelay: boolean): string {
  const unit = agentUnit(name);
  return `#!/bin/sh
# Installs and starts the agent of ${name}. Run it again to install changed files; only a new socket unit restarts the agent.
${installChecks(`/etc/${unit}`, AGENT_CONF)}
unit=${unit}
units=/etc/systemd/system

paxlock help agent | grep -q -e --application || fail "upgrade paxlock on this machine to 0.16.0 or later"
addresses=$(paxlock agent --config ${AGENT_CONF} --check-install $target)
socket=$(echo "$addresses" | sed 's/%/%%/g; s/^/ListenStream=/' |
  sed -e '/^ListenStream=/d' -e '/^\\[Socket]/r /dev/stdin' $unit.socket)

${installFiles("paxlock-agent", AGENT_CONF, secrets)}${hasRelay ? INSTALL_RELAY_FILES : ""}
running=
if [ "$socket" != "$(cat $units/$unit.socket 2>/dev/null)" ]; then
  [ ! -e $units/$unit.service ] || running="$unit.socket $unit.service"
  echo "$socket" >$units/$unit.socket
  chmod 644 $units/$unit.socket
fi
install -m 644 -t $units $unit.service
systemctl daemon-reload
systemctl enable $unit.socket $unit.service
[ -z "$running" ] || systemctl stop $running
systemctl start $unit.socket ||
  fail "the agent cannot get its port, so the application must not run; see: journalctl -u $unit.socket"
systemctl start $unit.service

${awaitService("$unit.service", `paxlock agent --config $target/${AGENT_CONF} --ready --wait 1s`, ["another cluster", "cannot start"])}
echo "Installed the agent of ${name}. Delete $PWD, which contains a password."
`;
}
