/**
 * Finds the PEM blocks of a certificate or key file, however it was saved: with a byte-order mark, in UTF-16, with any
 * line endings, indented, surrounded by text, on one line with `\n` escapes, as base64 of the whole file, or as DER.
 */

export interface PemBlock {
  /** For example `CERTIFICATE`. */
  readonly label: string;
  /** The block in the strict form that OpenSSL reads. Null if its END line is missing. */
  readonly pem: string | null;
}

const BEGIN = /-----BEGIN ([A-Z0-9 ]+)-----/g;

/** Traditional encrypted keys have these headers before the base64 text. */
const ENCRYPTION_HEADERS = /^\s*Proc-Type: ?4,ENCRYPTED\s+DEK-Info: ?([\w-]+,[0-9A-Fa-f]+)/;

const DER_SEQUENCE = 0x30;
const DER_INTEGER = 0x02;
const DER_OBJECT_IDENTIFIER = 0x06;

/** Returns the blocks in file order; none if the file is neither PEM nor DER. */
export function pemBlocks(file: Buffer): PemBlock[] {
  const direct = textBlocks(file) ?? derBlocks(file);
  if (direct !== null) return direct;
  const base64 = asciiText(file).replace(/\s/g, "");
  if (!/^[A-Za-z0-9+/]+=*$/.test(base64)) return [];
  const decoded = Buffer.from(base64, "base64");
  return textBlocks(decoded) ?? derBlocks(decoded) ?? [];
}

/** PEM is ASCII, so dropping all other bytes removes byte-order marks and decodes UTF-16 and UTF-32. */
function asciiText(file: Buffer): string {
  return file
    .toString("latin1")
    .replace(/[^\t\n\r -~]/g, (byte) => (byte === "\xA0" ? " " : ""))
    .replace(/\r|\\[rn]/g, "\n");
}

function textBlocks(file: Buffer): PemBlock[] | null {
  const text = asciiText(file);
  const markers = [...text.matchAll(BEGIN)];
  if (markers.length === 0) return null;
  return markers.flatMap((marker, index) => {
    const [{ length }, label = ""] = marker;
    const before = text.slice(text.lastIndexOf("\n", marker.index) + 1, marker.index);
    // A certificate authority that was commented out must not be trusted again.
    if (/^\s*(#|;|\/\/)|\w$/.test(before)) return [];
    const rest = text.slice(marker.index + length, markers[index + 1]?.index);
    const end = rest.indexOf(`-----END ${label}-----`);
    return [{ label, pem: end < 0 ? null : formatBlock(label, rest.slice(0, end)) }];
  });
}

function formatBlock(label: string, body: string): string {
  const [headers = "", cipher] = ENCRYPTION_HEADERS.exec(body) ?? [];
  const base64 = body.slice(headers.length).replace(/\s/g, "");
  return [
    `-----BEGIN ${label}-----`,
    ...(cipher === undefined ? [] : ["Proc-Type: 4,ENCRYPTED", `DEK-Info: ${cipher}`, ""]),
    ...(base64.match(/.{1,64}/g) ?? []),
    `-----END ${label}-----\n`,
  ].join("\n");
}

interface DerElement {
  readonly tag: number;
  readonly content: Buffer;
  readonly whole: Buffer;
}

/** Splits concatenated DER elements. Stops at the first one that is incomplete. */
function derElements(bytes: Buffer): DerElement[] {
  const elements: DerElement[] = [];
  for (let rest = bytes; rest.length >= 2;) {
    const [tag = 0, first = 0] = rest;
    const lengthBytes = first < 0x80 ? 0 : first - 0x80;
    const start = 2 + lengthBytes;
    if (lengthBytes > 4 || start > rest.length) break;
    const end = start + (lengthBytes === 0 ? first : rest.readUIntBE(2, lengthBytes));
    if (end > rest.length) break;
    elements.push({ tag, content: rest.subarray(start, end), whole: rest.subarray(0, end) });
    rest = rest.subarray(end);
  }
  return elements;
}

function derBlocks(file: Buffer): PemBlock[] | null {
  const blocks = derElements(file).flatMap(({ tag, content, whole }) => {
    const label = tag === DER_SEQUENCE ? derLabel(derElements(content)) : null;
    return label === null ? [] : [{ label, pem: formatBlock(label, whole.toString("base64")) }];
  });
  return blocks.length === 0 ? null : blocks;
}

/** DER has no label, but the first fields of each structure identify it. */
function derLabel(fields: readonly DerElement[]): string | null {
  const [first, second] = fields;
  if (first === undefined || second === undefined) return null;
  if (first.tag === DER_OBJECT_IDENTIFIER) return "PKCS7";
  if (first.tag === DER_SEQUENCE) {
    if (second.tag === DER_SEQUENCE) return "CERTIFICATE";
    return second.tag === 0x04 ? "ENCRYPTED PRIVATE KEY" : "PUBLIC KEY";
  }
  if (first.tag !== DER_INTEGER) return null;
  if (first.content.length > 1) return "DH PARAMETERS";
  if (second.tag === DER_SEQUENCE) return first.content[0] === 3 ? "PKCS12" : "PRIVATE KEY";
  return second.tag === DER_INTEGER ? "RSA PRIVATE KEY" : "EC PRIVATE KEY";
}
