import { test } from "node:test";
import assert from "node:assert/strict";
import { pass, quiet, settle } from "./clock";
import { Desk } from "../console/desk";
import { Hosts } from "../shared/hosts";
import { Chat, Envelope, Frame, Message } from "../shared/types";

const alice = { id: "alice", site: "demo", status: "online" as const };

/** What the tab keeps. */
const kept = new Map<string, string>();
const globals = globalThis as any;
globals.window = { sessionStorage: { getItem: (k: string) => kept.get(k) ?? null, setItem: (k: string, v: string) => void kept.set(k, v), removeItem: (k: string) => void kept.delete(k) } };
globals.document = { hidden: false, addEventListener() {} };
globals.addEventListener = () => {};
globals.WebSocket = undefined; // it polls then

/** A site as the console's calls find it. */
class Site {
  chats: Chat[] = [];
  messages: Record<string, Message[]> = {};
  epoch = "e";
  seq = 0;
  /** Chats are asked for at a node that has none yet, unless it is shown how far the others are. */
  lags = false;
  /** Answers take so many ms, events none. */
  late = 0;
  /** Messages cannot be loaded. */
  cut = false;
  /** How often they were asked for in vain. */
  failures = 0;
  private polls: ((e: Envelope) => void)[] = [];

  private tell(envelope: Envelope): void {
    for (const answer of this.polls.splice(0)) answer(envelope);
  }

  event(type: string, chat: Chat): void {
    this.chats = [...this.chats.filter((c) => c.id !== chat.id), chat];
    const frame: Frame = { seq: ++this.seq, type, chat: chat.id, visitor: chat.visitor, data: { chat } };
    this.tell({ epoch: this.epoch, seq: this.seq, frames: [frame] });
  }

  reset(): void {
    this.seq += 5000;
    this.tell({ epoch: this.epoch, seq: this.seq, reset: true, frames: [] });
  }

  private async answer(method: string, url: URL): Promise<unknown> {
    const { pathname, searchParams } = url;
    const at = { epoch: this.epoch, seq: this.seq };
    const [, , list, id, part] = pathname.split("/");
    switch (list) {
      case "me":
        return { agent: alice, ...at };
      case "sync":
        if (+searchParams.get("since")! < this.seq || searchParams.get("wait") === "0") return { ...at, frames: [] };
        return new Promise((done) => this.polls.push(done));
      case "offline-messages":
        return { offline_messages: [] };
      case "chats":
        if (this.lags && (searchParams.get("epoch") !== this.epoch || +searchParams.get("since")! < this.seq)) return { chats: [], messages: [] };
        if (part === "messages") return { messages: this.messages[id] || [] };
        if (id) return method === "POST" ? {} : this.chats.find((c) => c.id === id);
        return { chats: this.chats.filter((c) => c.status === searchParams.get("status") && (!searchParams.has("agent") || c.agent === searchParams.get("agent"))) };
    }
    return {};
  }

  fetch = async (url: string, init: { method: string }): Promise<unknown> => {
    const body = await this.answer(init.method, new URL(url));
    if (this.late && !url.includes("/sync")) await new Promise((done) => setTimeout(done, this.late));
    if (this.cut && url.includes("/messages")) throw new TypeError("failure " + ++this.failures);
    return body ? { ok: true, status: 200, json: async () => body } : { ok: false, status: 404, json: async () => ({ code: "not_found" }), headers: { get: () => null } };
  };
}

async function open(site: Site): Promise<Desk> {
  quiet();
  globals.fetch = site.fetch;
  const hosts = new Hosts(["http://a"]);
  const alerts = { count() {}, raise() {} } as any;
  const desk = new Desk({ hosts, token: () => "t" }, hosts, alice, alerts, () => "somebody", { chat: String }, () => assert.ok(false, "signed out"));
  await desk.start();
  await settle();
  return desk;
}

const chat = (id: string, status: Chat["status"], agent?: string): Chat => ({ id, visitor: "v-" + id, status, agent, created_at: 1 });
const said = (seq: number, type: "visitor" | "agent", id: string): Message => ({ seq, id: "m" + seq, from: { type, id }, type: "text", text: "hi", at: seq });

test("what was begun in one chat is there when the agent comes back to it, or signs in again", async () => {
  kept.clear();
  const site = new Site();
  site.chats = [chat("c1", "chatting", "alice"), chat("c2", "chatting", "alice")];
  const desk = await open(site);
  desk.input("c1", "Our price is");
  desk.input("c2", "One mom");
  assert.equal(desk.draft("c1"), "Our price is");
  desk.stop();
  const again = await open(site);
  assert.equal(again.draft("c1"), "Our price is");
  again.send(again.view.chats.c1, "Our price is 5");
  assert.equal(again.draft("c1"), "");
  assert.equal(again.draft("c2"), "One mom");
  again.stop();
});

test("a chat that goes back into a queue is not shown as one that has ended", async () => {
  const site = new Site();
  site.chats = [chat("c1", "chatting", "alice")];
  const desk = await open(site);
  desk.select({ kind: "chat", id: "c1" });
  site.event("chat.transferred", chat("c1", "waiting"));
  await settle();
  assert.deepEqual(desk.view.selected, { kind: "visitors" });
  assert.equal(desk.view.chats.c1.status, "waiting");
  desk.stop();
});

test("a chat taken out of the queue is the agent's before the event says so", async () => {
  const site = new Site();
  site.chats = [chat("c1", "waiting")];
  const desk = await open(site);
  await desk.pull("c1");
  assert.deepEqual(desk.view.selected, { kind: "chat", id: "c1" });
  assert.equal(desk.view.chats.c1.status, "chatting");
  assert.equal(desk.view.chats.c1.agent, "alice");
  desk.stop();
});

test("after a long sleep, a chat that ended meanwhile is there with its last words", async () => {
  const site = new Site();
  site.chats = [chat("c1", "chatting", "alice"), chat("c2", "chatting", "alice"), chat("c3", "chatting", "alice")];
  const desk = await open(site);
  desk.select({ kind: "chat", id: "c1" });
  site.chats = [chat("c1", "ended", "alice"), chat("c2", "chatting", "bob")]; // and c3 was removed
  site.messages.c1 = [said(1, "visitor", "v-c1")];
  site.reset();
  await pass(10);
  assert.deepEqual(Object.keys(desk.view.chats), ["c1"]);
  assert.equal(desk.view.chats.c1.status, "ended");
  assert.equal(desk.view.messages.c1.length, 1);
  assert.deepEqual(desk.view.selected, { kind: "chat", id: "c1" });
  desk.stop();
});

test("what the agent has answered counts as read in every tab", async () => {
  kept.clear();
  const site = new Site();
  site.chats = [chat("c1", "chatting", "alice")];
  site.messages.c1 = [said(1, "visitor", "v-c1"), said(2, "agent", "alice"), said(3, "visitor", "v-c1")];
  const desk = await open(site);
  assert.equal(desk.unread(desk.view.chats.c1), 1);
  desk.select({ kind: "chat", id: "c1" });
  assert.equal(desk.unread(desk.view.chats.c1), 0);
  desk.stop();
});

test("who signs out is told of the chats that go on with him, and of no others", async () => {
  const site = new Site();
  site.chats = [chat("c1", "chatting", "alice"), chat("c2", "waiting"), chat("c3", "chatting", "alice"), chat("c4", "chatting", "bob")];
  const desk = await open(site);
  assert.equal(desk.talking(), 2);
  site.event("chat.ended", chat("c1", "ended", "alice"));
  await pass(10);
  site.event("chat.transferred", chat("c3", "chatting", "bob"));
  await pass(10);
  assert.equal(desk.talking(), 0);
  desk.stop();
});

test("after a restore, a message is unread though one with its number was read", async () => {
  kept.clear();
  const site = new Site();
  site.chats = [chat("c1", "chatting", "alice")];
  site.messages.c1 = [said(1, "agent", "alice"), said(2, "visitor", "v-c1")];
  const desk = await open(site);
  desk.select({ kind: "chat", id: "c1" });
  desk.select({ kind: "visitors" });
  site.reset();
  await pass(10);
  assert.equal(desk.unread(desk.view.chats.c1), 0);
  site.epoch = "restored";
  site.reset();
  await pass(10);
  assert.equal(desk.unread(desk.view.chats.c1), 1);
  desk.stop();
});

test("what is loaded is no older than the events that were heard", async () => {
  const site = new Site();
  site.lags = true;
  site.event("chat.assigned", chat("c1", "chatting", "alice"));
  const desk = await open(site);
  assert.deepEqual(Object.keys(desk.view.chats), ["c1"]);
  site.messages.c2 = [said(1, "visitor", "v-c2")];
  site.event("chat.transferred", chat("c2", "chatting", "alice"));
  await pass(10);
  assert.equal(desk.view.messages.c2.length, 1);
  desk.stop();
});

test("a chat that was taken and is back in the queue before the answer comes stays there", async () => {
  const site = new Site();
  site.chats = [chat("c1", "waiting")];
  const desk = await open(site);
  site.late = 1000;
  void desk.pull("c1");
  site.event("chat.assigned", chat("c1", "chatting", "alice"));
  await pass(10);
  site.event("chat.transferred", chat("c1", "waiting"));
  await pass(3000);
  assert.equal(desk.view.chats.c1.status, "waiting");
  desk.stop();
});

test("what was said in a chat before it became the agent's is asked for until it comes", async () => {
  const site = new Site();
  const desk = await open(site);
  site.cut = true;
  site.messages.c1 = [said(1, "visitor", "v-c1")];
  site.event("chat.transferred", chat("c1", "chatting", "alice"));
  for (let i = 0; i < 100; i++) {
    await pass(100);
    site.event("chat.updated", chat("c2", "waiting"));
  }
  assert.ok(site.failures < 15, `${site.failures} tries in ten seconds`);
  assert.ok(desk.view.error);
  site.cut = false;
  await pass(5000);
  assert.equal(desk.view.error, null);
  assert.equal(desk.view.messages.c1.length, 1);
  desk.stop();
});
