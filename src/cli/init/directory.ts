/** Reads and writes the generated files below one directory. Only their owner can read them. */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { errorMessage } from "../../base/error-message.ts";
import { notUtf8, utf8Bytes } from "../../config/config-file.ts";
import { CommandFailed } from "../output/complain.ts";

/** File contents by name. */
export type Files = Readonly<Record<string, string>>;

/** All methods throw `CommandFailed` if the file system reports an error. */
export class Directory {
  readonly #root: string;

  constructor(root = ".") {
    this.#root = root;
  }

  /** Returns the path as the user would type it. */
  path(name: string): string {
    return join(this.#root, name);
  }

  /** Like {@link path}, quoted for a shell. */
  shellPath(name: string): string {
    return shellWord(this.path(name));
  }

  /** The text to append to a printed command, so that it uses this directory too. */
  get option(): string {
    return this.#root === "." ? "" : ` --dir ${this.shellPath(".")}`;
  }

  has(name: string): boolean {
    return existsSync(this.path(name));
  }

  /** Lists the entries whose names match. */
  list(pattern: RegExp): string[] {
    const names = this.has(".") ? this.#try("read", ".", (path) => readdirSync(path)) : [];
    return names.filter((name) => pattern.test(name)).sort();
  }

  /** Undoes what an editor may have changed: returns the text without a byte-order mark, with LF after every line. */
  read(name: string): string {
    const file = this.#try("read", name, (path) => readFileSync(path));
    const bytes = utf8Bytes(file);
    if (bytes === null) throw new CommandFailed(`${this.path(name)} ${notUtf8(file)}`);
    const text = Buffer.from(bytes, "latin1").toString().replaceAll("\r\n", "\n");
    return text.endsWith("\n") ? text : `${text}\n`;
  }

  refuseExisting(names: readonly string[]): void {
    const found = names.find((name) => this.has(name));
    if (found === undefined) return;
    throw new CommandFailed(
      `${this.path(found)} already exists; move it away, or choose another --dir`,
    );
  }

  /** Creates a subdirectory, which appears only when it is complete. */
  create(name: string, files: Files): void {
    this.refuseExisting([name]);
    this.#viaTemporary(name, (temporary) => {
      mkdirSync(temporary, { recursive: true, mode: 0o700 });
      for (const [file, text] of Object.entries(files)) writePrivate(join(temporary, file), text);
    });
  }

  /** Replaces files of a subdirectory, each atomically. */
  update(name: string, files: Files): void {
    for (const [file, text] of Object.entries(files)) {
      this.#viaTemporary(join(name, file), (temporary) => writePrivate(temporary, text));
    }
  }

  move(from: string, to: string): void {
    this.#try("write", to, (path) => {
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      renameSync(this.path(from), path);
    });
  }

  #viaTemporary(name: string, write: (temporary: string) => void): void {
    this.#try("write", name, (path) => {
      const temporary = `${path}.partial`;
      rmSync(temporary, { recursive: true, force: true });
      write(temporary);
      renameSync(temporary, path);
    });
  }

  #try<Result>(verb: string, name: string, use: (path: string) => Result): Result {
    try {
      return use(this.path(name));
    } catch (thrown) {
      throw new CommandFailed(
        `cannot ${verb} ${this.path(name)}: ${errorMessage(thrown as Error)}`,
      );
    }
  }
}

export function shellWord(text: string): string {
  return /^[\w./:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

function writePrivate(path: string, text: string): void {
  writeFileSync(path, text, { mode: 0o600, flag: "wx", flush: true });
}
