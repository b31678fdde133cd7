/** A login without a user name, through an application's agent. */
// runner: slow (starts several simulated clusters)
import * as assert from "uvu/assert";
import type { OpenFrame } from "../../../src/agent/frames.ts";
import { UserWatch } from "../../../src/server/connections/user-watch.ts";
import { suite } from "../../support/suite.ts";
import { OPEN, TestLink, TestNode } from "./test-node.ts";

const SHOP = { application: "shop" };
const SIDECAR = { login: { user: "shop", password: "shop-pw" } };
const PROTECT = "ACL SETUSER default resetpass >admin-pw";

/** Has two tenants. The key `where` names each key space. */
function started(nodes: number, ...setup: readonly string[]): TestNode {
  const node = new TestNode(nodes);
  const tenants = ["shop", "bank"].flatMap((name) => [
    `TENANT SET ${name}`,
    `ACL SETUSER ${name} on >${name}-pw ~* &* +@all tenant=${name}`,
  ]);
  for (const command of ["SET where default", ...tenants]) call(node, {}, command);
  for (const name of ["shop", "bank"])
    call(node, {}, `AUTH ${name} ${name}-pw`, `SET where ${name}`);
  for (const command of setup) assert.is(call(node, {}, command), "OK", command);
  return node;
}

function open(node: TestNode, frame: Partial<OpenFrame>, ...commands: string[]): TestLink {
  const link = new TestLink(node);
  const id = String(node.events.nowUs).padEnd(16, ".");
  link.send({ ...OPEN, ...frame, id }, link.data(...commands));
  do node.pass(200);
  while (link.confirm());
  return link;
}

/** Returns the first word of each simple reply, error and bulk string. HELLO's reply becomes `OK`. */
function words({ text }: TestLink): string {
  const replies = text.replace(/%7\r\n.*?modules\r\n\*0\r\n/gs, "+OK\r\n");
  return Array.from(replies.matchAll(/^[+-]?([a-z]+)/gim), ([, word]) => word).join(" ");
}

function call(node: TestNode, frame: Partial<OpenFrame>, ...commands: string[]): string {
  return words(open(node, frame, ...commands));
}

/** Returns the reply to each form of the login and the key space after it, if the forms agree. */
function loginWith(node: TestNode, frame: Partial<OpenFrame>, password: string): string {
  const forms = ["AUTH", "AUTH default", "HELLO 3 AUTH default"];
  const results = forms.map((form) => call(node, frame, `${form} ${password}`, "GET where"));
  return [...new Set(results)].join(", ");
}

suite("a login without a user name", (test) => {
  for (const [nodes, title] of [
    [1, "one node"],
    [3, "three nodes"],
  ] as const) {
    test(`the password selects the application or the default user, and nobody else, on ${title}`, () => {
      const node = started(nodes, PROTECT);
      for (const [frame, refused] of [
        [SHOP, "WRONGPASS NOAUTH"],
        [SIDECAR, "WRONGPASS shop"],
      ] as const) {
        assert.is(loginWith(node, frame, "shop-pw"), "OK shop");
        assert.is(loginWith(node, frame, "admin-pw"), "OK default");
        assert.is(loginWith(node, frame, "bank-pw"), refused);
        assert.is(call(node, frame, "AUTH bank shop-pw", "GET where"), refused);
        assert.is(call(node, frame, "AUTH bank bank-pw", "GET where"), "OK bank");
      }
      assert.is(loginWith(node, {}, "shop-pw"), "WRONGPASS NOAUTH");
      assert.is(call(node, SHOP, "GET where"), "NOAUTH");
      assert.is(call(node, SHOP, "AUTH shop-pw", "RESET", "GET where"), "OK RESET NOAUTH");
    });
  }

  test("a password of both users stays the default user's", () => {
    const node = started(1, "ACL SETUSER shop >admin-pw", PROTECT);
    assert.is(loginWith(node, SHOP, "admin-pw"), "OK default");
  });

  test("an application that is disabled or has no password accepts nobody", () => {
    for (const rule of ["off", "nopass"]) {
      const node = started(1, `ACL SETUSER shop ${rule}`, PROTECT);
      assert.is(loginWith(node, SHOP, "shop-pw"), "WRONGPASS NOAUTH", rule);
    }
  });

  test("an open default user takes no password that is meant for a declared application", () => {
    const node = started(1);
    assert.is(loginWith(node, SHOP, "shop-pw"), "OK shop");
    assert.is(loginWith(node, SHOP, "old-pw"), "WRONGPASS default");
    // The agent's own login does not move the clients of an open default user.
    assert.is(loginWith(node, SIDECAR, "shop-pw"), "ERR shop, OK default");
  });

  test("a queued login applies to the rest of its transaction", () => {
    const node = started(1, PROTECT);
    const transaction = ["MULTI", "AUTH shop-pw", "GET where", "EXEC"];
    assert.is(
      call(node, SHOP, "AUTH admin-pw", ...transaction, "GET where"),
      "OK OK QUEUED QUEUED OK shop shop",
    );
  });

  test("a resumed stream logs in as the same user, or ends", () => {
    const node = started(1, PROTECT);
    const resume = (frame: OpenFrame): string => {
      const link = new TestLink(node);
      link.send(frame, { ...link.data("GET where"), answered: frame.answered });
      return link.isStreamClosed ? "closed" : words(link);
    };
    const shop = open(node, SHOP, "AUTH shop-pw").resumed();
    const admin = open(node, SHOP, "AUTH admin-pw").resumed();
    // The agent names no application to a node of the previous release.
    for (const frame of [{}, SHOP, { application: "bank" }])
      assert.equal(
        [resume({ ...shop, ...frame }), resume({ ...admin, ...frame })],
        ["shop", "default"],
      );

    const swap = ["ACL SETUSER shop >admin-pw", "ACL SETUSER default resetpass >new-pw"];
    assert.is(call(node, {}, "AUTH admin-pw", ...swap), "OK OK OK");
    assert.is(resume({ ...admin, ...SHOP }), "closed");
  });

  test("a node that lacks the application's user asks the leader", () => {
    const node = started(3, PROTECT);
    const original = Object.getOwnPropertyDescriptors(UserWatch.prototype).user;
    UserWatch.prototype.user = function (this: UserWatch, name) {
      return name === "shop" ? null : (original.value?.call(this, name) ?? null);
    };
    try {
      assert.is(loginWith(node, SHOP, "shop-pw"), "OK shop");
    } finally {
      Object.defineProperty(UserWatch.prototype, "user", original);
    }
  });
});
