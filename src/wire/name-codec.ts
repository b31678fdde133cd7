/**
 * Encodes the name of a command, for log entries and forwarded writes.
 *
 * ```
 * name = flags:u8 (1 resent + 2 same user + 4 same stream + 8 attempt)  [user:text]  [stream:text]
 *        offset:varint  stamp:number  releaseAfter:varint  releaseThrough:varint  [attempt:varint]
 * ```
 * The user and the stream are left out if they are those of the previous name.
 */
import type { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import { isValidName } from "../base/identity/command-name.ts";

const IS_RESENT = 1;
const SAME_USER = 2;
const SAME_STREAM = 4;
const HAS_ATTEMPT = 8;

export function writeName(
  writer: ByteWriter,
  name: CommandName,
  previous: CommandName | null,
): void {
  const isSameUser = name.user === previous?.user;
  const isSameStream = name.stream === previous?.stream;
  writer.u8(
    (name.isResent ? IS_RESENT : 0) |
      (isSameUser ? SAME_USER : 0) |
      (isSameStream ? SAME_STREAM : 0) |
      (name.attempt === undefined ? 0 : HAS_ATTEMPT),
  );
  if (!isSameUser) writer.text(name.user);
  if (!isSameStream) writer.text(name.stream);
  writer.varint(name.offset);
  writer.number(name.stamp);
  writer.varint(name.releaseAfter);
  writer.varint(name.releaseThrough);
  if (name.attempt !== undefined) writer.varint(name.attempt);
}

/** On malformed input this marks the reader as failed, and the caller must discard the result. */
export function readName(reader: ByteReader, previous: CommandName | null): CommandName {
  const flags = reader.u8();
  if (
    (flags & ~HAS_ATTEMPT) >
    (previous === null ? IS_RESENT : IS_RESENT | SAME_USER | SAME_STREAM)
  )
    reader.fail();
  const name = {
    user: (flags & SAME_USER) === 0 ? reader.repeatedText() : (previous?.user ?? ""),
    stream: (flags & SAME_STREAM) === 0 ? reader.text() : (previous?.stream ?? ""),
    offset: reader.varint(),
    stamp: reader.number(),
    isResent: (flags & IS_RESENT) !== 0,
    releaseAfter: reader.varint(),
    releaseThrough: reader.varint(),
  };
  if ((flags & HAS_ATTEMPT) !== 0) Object.assign(name, { attempt: reader.varint() });
  if (!isValidName(name)) reader.fail();
  return name;
}
