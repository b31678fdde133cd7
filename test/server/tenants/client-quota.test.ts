/** The division of `maxclients` among tenants, other users and connections that have not logged in. */
import * as assert from "uvu/assert";
import { FIRST_TENANT_DATABASE as FIRST, TENANTS_MAX } from "../../../src/base/limits.ts";
import { ClientQuota } from "../../../src/server/tenants/client-quota.ts";
import { suite } from "../../support/suite.ts";

const MAX_CLIENTS = 100;

class Clients extends ClientQuota {
  #nextId = 1;

  open(): number {
    this.opened(this.#nextId, false);
    return this.#nextId++;
  }

  /** Logs in to a database until the quota rejects a connection. Returns the admitted ones. */
  fill(db: number): number[] {
    const ids: number[] = [];
    for (let id = this.open(); this.logIn(id, db, MAX_CLIENTS); id = this.open()) ids.push(id);
    return ids;
  }
}

suite("server/client-quota", (test) => {
  test("each tenant may use half of the connections that the others leave, and tenants never use the reserved ones", () => {
    const clients = new Clients();
    const counts = Array.from({ length: TENANTS_MAX }, (_, n) => clients.fill(FIRST + n).length);
    assert.equal(counts.slice(0, 8), [45, 23, 11, 6, 3, 1, 1, 0]);
    assert.ok(clients.logIn(clients.open(), 0, MAX_CLIENTS));
  });

  test("a connection stops counting against its quota when it closes or logs in to another database", () => {
    const clients = new Clients();
    const [first = 0, second = 0, third = 0] = clients.fill(FIRST);
    assert.ok(clients.logIn(first, FIRST, MAX_CLIENTS), "a repeated login takes no new place");
    clients.closed(second);
    assert.ok(clients.logIn(third, FIRST + 1, MAX_CLIENTS));
    assert.is(clients.fill(FIRST).length, 2);
  });

  test("connections that have not logged in reduce no share and are evicted oldest first", () => {
    const clients = new Clients();
    const anonymous = Array.from({ length: 50 }, () => clients.open());
    assert.is(clients.fill(FIRST).length, 45);
    assert.equal(
      anonymous.map(() => clients.evictAnonymous()),
      anonymous,
    );
    assert.ok(clients.evictAnonymous() !== null, "the connection that was rejected");
    assert.is(clients.evictAnonymous(), null);
    assert.is(clients.size, 45);
  });
});
