/** Counts the requests that a remote node completes, so that a series of runs fails if it leaves a feature unused. */
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { Group } from "../../../src/group/group.ts";
import type { ReplySink } from "../../../src/group/request.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { isQueued } from "../../../src/machine/replies/results.ts";
import { moveStepOf } from "../checkers/slot-owners.ts";
import type { Count, Tally } from "../tally.ts";

const METHODS = {
  write: "remote writes",
  read: "remote reads",
  readBehindWrites: "remote pipelined reads",
} as const;

const FEATURES: { readonly [Kind in Operation["kind"]]?: Count } = {
  eval: "remote scripts",
  "lock-state": "remote watches",
  "lock-ticket": "remote tickets",
  "lock-session-attach": "remote sessions resumed",
  "lock-victim": "remote deadlock victims",
};

/** Call this before any group is added. */
export function countRemoteUse(node: NodeCore, tally: Tally): void {
  const { remote, events } = node;
  const groupAdded = remote.groupAdded.bind(remote);
  remote.groupAdded = (group) => {
    groupAdded(group);
    countRequests(group, tally);
  };
  const received = remote.received.bind(remote);
  remote.received = (from, message) => {
    if (message.kind === "summary") tally.add("remote summaries");
    received(from, message);
  };
  const deliver = events.deliverRemote.bind(events);
  events.deliverRemote = (stage, list, witnesses) => {
    if (stage === "notify") tally.add("remote events", list.length);
    deliver(stage, list, witnesses);
  };
  const deliverGap = events.deliverRemoteGap.bind(events);
  events.deliverRemoteGap = (group, index, missed) => {
    tally.add("remote gaps");
    deliverGap(group, index, missed);
  };
}

function countRequests(group: Group, tally: Tally): void {
  const query = group.query.bind(group);
  group.query = (name, args, done) => {
    const isRemote = group.hosted === null;
    query(name, args, (result) => {
      if (isRemote) tally.add(result === undefined ? "remote queries lost" : "remote queries");
      done(result);
    });
  };
  for (const method of ["write", "read", "readBehindWrites"] as const) {
    const submit = group[method].bind(group);
    group[method] = (operation, sink) => {
      if (group.hosted !== null) {
        submit(operation, sink);
        return;
      }
      const resolve = (reply: Reply): void => {
        if (!isError(reply)) {
          tally.add(METHODS[method]);
          const feature = featureOf(operation, reply);
          if (feature !== undefined) tally.add(feature);
        }
        sink.resolve(reply);
      };
      const { context, isOvertaken } = sink;
      const counting: ReplySink = { context, isOvertaken: isOvertaken?.bind(sink), resolve };
      submit(operation, counting);
    };
  }
}

function featureOf(operation: Operation, reply: Reply): Count | undefined {
  if (operation.kind === "guard") return featureOf(operation.operation, reply);
  if (isQueued(reply)) return "remote waits";
  if (moveStepOf(operation)?.step === "leave") return "remote ties";
  return FEATURES[operation.kind];
}
