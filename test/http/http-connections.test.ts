/** How tenants share the connections and waits of the HTTP port. */
import { EventEmitter } from "node:events";
import { Server, type Socket } from "node:net";
import * as assert from "uvu/assert";
import {
  HTTP_CONNECTIONS_MAX,
  HTTP_WAITS_MAX,
  RESERVED_CLIENTS_MAX,
} from "../../src/base/limits.ts";
import { HttpConnections } from "../../src/http/http-connections.ts";
import { suite } from "../support/suite.ts";

/** `open` simulates a new connection, and a request on it if a tenant (or null) is given. */
function httpPort(): {
  readonly connections: HttpConnections;
  readonly open: (tenant?: string | null) => Socket;
} {
  const connections = new HttpConnections();
  const listener = new Server();
  connections.watch(listener);
  let remotePort = 0;
  const open = (tenant?: string | null): Socket => {
    const fake = Object.assign(new EventEmitter(), {
      remotePort: (remotePort += 1),
      destroyed: false,
      destroy: () => {
        fake.destroyed = true;
        fake.emit("close");
      },
    });
    const socket = fake as unknown as Socket;
    listener.emit("connection", socket);
    if (tenant !== undefined) connections.used(socket, tenant);
    return socket;
  };
  return { connections, open };
}

function countOpen(sockets: readonly Socket[]): number {
  return sockets.filter(({ destroyed }) => !destroyed).length;
}

suite("http/http-connections", (test) => {
  for (const flooder of ["noisy", undefined]) {
    test(`a flood by ${flooder === undefined ? "anonymous clients" : "a tenant"} closes only its own connections`, () => {
      const { connections, open } = httpPort();
      const others = Array.from({ length: 200 }, (_, index) => open(index % 2 ? "quiet" : null));
      const waiting = open(flooder);
      const endWait = connections.wait(waiting, flooder ?? null);
      const flood = Array.from({ length: 3 * HTTP_CONNECTIONS_MAX }, () => open(flooder));
      assert.is(countOpen([...others, waiting]), 201);
      assert.is(countOpen(flood), HTTP_CONNECTIONS_MAX - 201);

      endWait?.();
      for (let index = 0; index < HTTP_CONNECTIONS_MAX; index += 1) open(flooder);
      assert.equal([countOpen(others), waiting.destroyed], [200, true]);
    });
  }

  test("two tenants that flood the port end up with equal shares", () => {
    const { open } = httpPort();
    const flood = (tenant: string): Socket[] =>
      Array.from({ length: 2 * HTTP_CONNECTIONS_MAX }, () => open(tenant));
    const [first, second] = [flood("first"), flood("second")];
    assert.ok(Math.abs(countOpen(first) - countOpen(second)) <= 2);
  });

  test("each tenant gets half of the free HTTP wait capacity, and the last few waits are reserved for administrators", () => {
    const { connections, open } = httpPort();
    const shares = ["a", "b", "c", "d", "e"].map((tenant) => {
      let held = 0;
      for (; connections.hasRoomFor(tenant); held += 1) connections.wait(open(tenant), tenant);
      return held;
    });
    assert.equal(shares.slice(0, 2), [HTTP_WAITS_MAX / 2, HTTP_WAITS_MAX / 4]);
    let reserved = 0;
    while (connections.wait(open(null), null) !== null) reserved += 1;
    assert.is(reserved, RESERVED_CLIENTS_MAX);
  });
});
