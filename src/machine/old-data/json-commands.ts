/**
 * Decodes the JSON form of internal operations: a `command` with a dotted name that clients cannot send, and usually
 * with JSON as its first argument. A leader of 0.14.0 logs this form until it has met all members, even at feature
 * level 17.
 *
 * Logs contain these names, property names and array positions, so none of them may change.
 */
import type { Millis, NodeId } from "../../base/ids.ts";
import type { EncodedSlots, KeySlot } from "../../base/slots/key-slots.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { CommandOperation, Operation, OperationOf } from "../operation.ts";
import { POP_COMMAND } from "./pop-arguments.ts";

/** A JSON reviver. Operations hold sets of slots as text, and their JSON forms as lists of bounds. */
function slotsAsText(name: string, value: unknown): unknown {
  return name === "slots" || name === "counted" ? new KeySlots(value as EncodedSlots).text : value;
}

/** Returns the typed operation that a JSON command encodes, and any other operation unchanged. */
export function upgrade(operation: Operation): Operation {
  if (operation.kind === "command") {
    const form = FORMS.get(operation.args[0] ?? "");
    return form === undefined ? operation : form.parse(operation);
  }
  if (operation.kind !== "transaction") return operation;
  const operations = operation.operations.map((part) => upgrade(part));
  const isSame = operations.every((part, index) => part === operation.operations[index]);
  return isSame ? operation : { ...operation, operations };
}

interface Form {
  parse(command: CommandOperation): Operation;
}

type Pop = OperationOf<"element-pop">;
type PutBack = OperationOf<"element-put-back">;
type Guard = OperationOf<"guard">;

function payload<Value>(
  { args }: CommandOperation,
  reviver?: Parameters<typeof JSON.parse>[1],
): Value {
  return JSON.parse(args[1] ?? "", reviver) as Value;
}

const FORMS: ReadonlyMap<string, Form> = new Map(
  Object.entries<Form>({
    "slots.guard": {
      parse(command) {
        const [expected, inner] = payload<[Guard["expected"], Operation]>(command);
        return { kind: "guard", expected, operation: upgrade(inner) };
      },
    },
    [POP_COMMAND]: {
      parse(command) {
        const [pop, waitMs, asker] = payload<[Pop["pop"], Millis, Pop["asker"]]>(command);
        return { kind: "element-pop", db: command.db, keys: command.keys, pop, waitMs, asker };
      },
    },
    "lock.element.back": {
      parse(command) {
        const [endsMs, args, clock = null] =
          payload<[Millis, string[], PutBack["clock"]?]>(command);
        const [key = ""] = command.keys;
        return { kind: "element-put-back", db: command.db, key, args, endsMs, clock };
      },
    },
    "lock.giveup": {
      parse: (command) => ({
        ...payload<OperationOf<"lock-withdraw">>(command),
        kind: "lock-give-up",
      }),
    },
    "lock.requests": {
      parse(command) {
        const [node, boot, names] =
          payload<[NodeId, number, [string, number, (KeySlot | null)?][]]>(command);
        const requests = names.map(([session, request, slot = null]) => ({
          session,
          request,
          slot,
        }));
        return { kind: "lock-requests", node, boot, requests };
      },
    },
    "lock.ticket.slot": {
      parse: ({ args }) => ({ kind: "lock-ticket-slot", id: Number(args[1]) }),
    },
    "lock.session.clear": {
      parse: ({ args: [, session = "", row] }) => ({
        kind: "lock-session-clear",
        session,
        row: Number(row),
      }),
    },
    "script.known": {
      parse: ({ args }) => ({ kind: "script-exists", shas: args.slice(1) }),
    },
    "slots.move": {
      parse: (command) => ({
        kind: "move-step",
        step: payload(command, slotsAsText),
        packet: command.args[2] ?? "",
      }),
    },
    "cluster.map": {
      parse: (command) =>
        command.args.length === 1
          ? { kind: "map-read" }
          : { kind: "map-change", change: payload(command, slotsAsText) },
    },
  }),
);
