/** The administrative commands that only nodes send. Other releases use the same names and arguments. */
import { AGENTS } from "../admin/agents.ts";
import type { AdminHandler } from "../commands/paxos/definition.ts";
import { OK } from "../base/reply.ts";
import { LIST_AGENTS } from "../commands/paxos/fleet.ts";
import { unaskable } from "../commands/paxos/paxos-status.ts";
import { REMOVE_SEVERAL } from "../commands/paxos/paxos-members.ts";
import { BEFORE_STOP } from "../commands/paxos/stop-check.ts";
import type { Scope } from "./admin-port.ts";
import { OPEN_SNAPSHOT } from "./backup/begin-backup.ts";
import { SURVIVOR, survivorReply } from "./abandon/survivors.ts";
import { KEEP_GROUP } from "./leaders/manual-handovers.ts";
import { removeSeveral } from "./members/removals.ts";
import { NODE_LOCK_STATISTICS } from "./status/lock-statistics.ts";
import { NODE_HOLD_FACTS, NODE_LOCK_REPORT } from "./status/lock-watch.ts";
import { SURVEY, surveyReply } from "./split/survey.ts";

type InternalCommand = AdminHandler<readonly string[], Scope>;

/** The sending node has validated the arguments. */
const parse: InternalCommand["parse"] = (args) => args;

export const INTERNAL_COMMANDS: readonly InternalCommand[] = [
  {
    name: BEFORE_STOP,
    parse,
    run: ({ request, stopPermit }) => {
      request.isStarted = true;
      return stopPermit.request();
    },
  },
  {
    name: KEEP_GROUP,
    parse,
    *run({ parts, self }, [, group]) {
      parts.leadership.manual.completed(Number(group), self);
      return OK;
    },
  },
  {
    name: LIST_AGENTS,
    parse,
    runsOn: ([, node]) => Number(node),
    check: (scope, [, node]) => unaskable(scope, Number(node)),
    isQuery: () => true,
    *run({ context }) {
      return AGENTS.encode(context.options.agents?.()?.list() ?? []);
    },
  },
  {
    name: NODE_LOCK_STATISTICS,
    parse,
    runsOn: ([, node]) => Number(node),
    isQuery: () => true,
    *run({ context }, [, , databases = ""]) {
      return context.lockStatistics.report(databases);
    },
  },
  {
    name: NODE_HOLD_FACTS,
    parse,
    runsOn: ([, node]) => Number(node),
    isQuery: () => true,
    *run({ parts }, [, , questions = "[]"]) {
      return parts.lockWatch.facts(questions);
    },
  },
  {
    name: NODE_LOCK_REPORT,
    parse,
    runsOn: ([, node]) => Number(node),
    isQuery: () => true,
    run: ({ parts }, [, , db, key = ""]) => parts.lockWatch.report({ db: Number(db), key }),
  },
  { name: OPEN_SNAPSHOT, parse, run: ({ workflows }) => workflows.backup() },
  {
    name: REMOVE_SEVERAL,
    parse,
    run: ({ context, request, parts }) => removeSeveral(context, request, parts),
  },
  {
    name: SURVEY,
    parse,
    runsOn: ([, node]) => Number(node),
    *run({ context }, args) {
      return surveyReply(context, args);
    },
  },
  {
    name: SURVIVOR,
    parse,
    runsOn: ([, node]) => Number(node),
    *run({ context, parts }, args) {
      return survivorReply(context, parts.survivors, args);
    },
  },
];
