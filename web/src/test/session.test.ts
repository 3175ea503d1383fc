import { test } from "node:test";
import assert from "node:assert/strict";
import { pass, quiet } from "./clock";
import { Session } from "../window/session";
import { ToLoader } from "../shared/bridge";
import { Chat, Envelope, Message } from "../shared/types";

const globals = globalThis as any;
globals.window = {};
globals.location = { origin: "http://a" };
globals.document = { hidden: false, addEventListener() {} };
globals.addEventListener = () => {};
globals.WebSocket = undefined; // it polls then

const said = (text: string, seq: number): Message => ({ seq, id: text + seq, from: { type: "visitor", id: "v" }, type: "text", text: text + seq, at: seq });

/** What the server knows of the visitor: his last chat. */
class Server {
  epoch = "e";
  seq = 1;
  chat: Chat | null = null;
  messages: Message[] = [];
  /** Messages do not get through. */
  cut = false;
  /** Answers take so many ms, events none. */
  late = 0;
  /** The keys with which chats were asked for. */
  requests = new Set<string>();
  /** The token is not taken. */
  unknown = false;
  /** With which the chat was last asked for. */
  shown = "";
  /** What was left while nobody was there, by the key it came with. */
  left = new Map<string, string>();
  private polls: ((e: Envelope) => void)[] = [];

  /** Another chat is the last one now. */
  talk(id: string, status: Chat["status"], n: number): void {
    this.chat = { id, visitor: "v", status, agent: "alice", created_at: 1 };
    this.messages = Array.from({ length: n }, (_, i) => said(id, i + 1));
  }

  /** Too much happened for the client to be told all of it. */
  reset(): void {
    this.seq += 5000;
    for (const answer of this.polls.splice(0)) answer({ epoch: this.epoch, seq: this.seq, reset: true, frames: [] });
  }

  event(type: string): void {
    const frames = [{ seq: ++this.seq, type, data: { chat: this.chat } }];
    for (const answer of this.polls.splice(0)) answer({ epoch: this.epoch, seq: this.seq, frames });
  }

  /** What it knows is that of a backup. */
  restored(): void {
    this.epoch += "'";
    this.reset();
  }

  private answer(url: URL): unknown {
    const at = { epoch: this.epoch, seq: this.seq };
    const since = +(url.searchParams.get("after") || 0);
    const chat = this.chat && { ...this.chat, last_seq: this.messages.length };
    const state = { chat, messages: this.messages.filter((m) => m.seq > since).slice(0, 700), ...at };
    switch (url.pathname) {
      case "/v1/visitor/chat/open":
        return { window: { state: "chat" }, chat: this.chat?.status === "ended" ? null : this.chat };
      case "/v1/visitor/messages":
        return { seq: this.messages.push(said("sent", this.messages.length + 1)) };
      case "/v1/visitor/sync":
        return url.searchParams.get("wait") === "0" ? { ...at, frames: [] } : new Promise((done) => this.polls.push(done));
    }
    this.shown = `${url.searchParams.get("epoch")} ${url.searchParams.get("since")}`;
    return state;
  }

  fetch = async (url: string, init: { body: string; headers: Record<string, string> }): Promise<unknown> => {
    if (this.unknown) return { ok: false, status: 401, json: async () => ({ code: "unauthorized" }), headers: { get: () => null } };
    if (url.endsWith("/visitor/chat")) {
      this.requests.add(init.headers["Idempotency-Key"]);
      if (this.cut) throw new TypeError("the answer got lost");
    }
    if (url.endsWith("/offline-messages")) {
      this.left.set(init.headers["Idempotency-Key"], JSON.parse(init.body).fields.message);
      if (this.cut) throw new TypeError("the answer got lost");
    }
    if (url.endsWith("/messages") && (this.cut || this.chat?.status === "ended")) {
      if (this.cut) throw new TypeError("no connection");
      return { ok: false, status: 409, json: async () => ({ code: "chat_ended" }), headers: { get: () => null } };
    }
    const body = await this.answer(new URL(url));
    if (this.late && !url.includes("/sync")) await new Promise((done) => setTimeout(done, this.late));
    return { ok: true, status: 200, json: async () => body };
  };
}

async function open(server: Server, tell: (message: ToLoader) => void = () => {}): Promise<Session> {
  quiet();
  globals.fetch = server.fetch;
  const session = new Session({ token: "t", hosts: [], cursor: { epoch: "e", seq: 1 }, campaign: { id: "default" }, visitor: "v", language: "en", open: true }, tell);
  await pass(10);
  return session;
}

const shown = (s: Session) => s.store.get().messages.map((m) => m.text);

test("a chat that was begun in another tab is shown from its first message, and without those of the one before", async () => {
  const server = new Server();
  server.talk("old", "chatting", 3);
  const session = await open(server);
  assert.deepEqual(shown(session), ["old1", "old2", "old3"]);
  server.talk("new", "chatting", 4);
  server.reset();
  await pass(10);
  assert.equal(session.store.get().chat?.id, "new");
  assert.deepEqual(shown(session), ["new1", "new2", "new3", "new4"]);
});

test("starting again leads to the chat that goes on elsewhere, and to nothing of the one that ended", async () => {
  const server = new Server();
  server.talk("old", "chatting", 3);
  const session = await open(server);
  server.talk("old", "ended", 3);
  await session.end();
  assert.equal(session.store.get().phase, "ended");
  server.talk("new", "chatting", 4);
  await session.begin();
  assert.deepEqual(shown(session), ["new1", "new2", "new3", "new4"]);
});

test("what was written without a connection is not lost without a word when the chat has ended meanwhile", async () => {
  const server = new Server();
  server.talk("old", "chatting", 3);
  const session = await open(server);
  server.cut = true;
  session.send("my number is 5");
  await pass(10);
  server.talk("old", "ended", 3);
  server.cut = false;
  server.reset();
  await pass(5000);
  assert.equal(session.store.get().phase, "ended");
  assert.deepEqual(session.store.get().outbox.map((e) => [e.text, e.state]), [["my number is 5", "failed"]]);
  server.talk("new", "chatting", 1);
  await session.begin();
  assert.deepEqual(session.store.get().outbox, []);
});

test("a message is left once though its answer got lost, and what was changed since is another one", async () => {
  const server = new Server();
  const session = await open(server);
  const leave = (message: string) => session.leave({ name: "Ada", email: "ada@example.com", message });
  server.cut = true;
  await leave("call me");
  await leave("call me");
  assert.ok(session.store.get().error);
  server.cut = false;
  await leave("call me, please");
  assert.equal(session.store.get().phase, "offline-sent");
  await leave("call me, please");
  assert.deepEqual([...server.left.values()], ["call me", "call me, please", "call me, please"]);
  assert.deepEqual(session.known, { name: "Ada", email: "ada@example.com" });
});

test("who asks for a chat when the last agent has just gone need not write everything again", async () => {
  const session = await open(new Server());
  await session.request({ name: "Ada", question: "How much is it?" });
  assert.equal(session.store.get().phase, "offline");
  assert.deepEqual(session.known, { name: "Ada", question: "How much is it?" });
});

test("after a restore, what was undone does not hide the messages that get its numbers", async () => {
  const server = new Server();
  server.talk("c", "chatting", 3);
  const session = await open(server);
  server.messages = [said("c", 1), said("later", 2)];
  server.restored();
  await pass(10);
  assert.deepEqual(shown(session), ["c1", "later2"]);
  assert.equal(server.shown, "e' 5001");
});

test("a chat whose end a restore has undone goes on", async () => {
  const server = new Server();
  server.talk("c", "chatting", 1);
  const session = await open(server);
  server.talk("c", "ended", 1);
  await session.end();
  server.talk("c", "chatting", 1);
  server.restored();
  await pass(10);
  assert.equal(session.store.get().phase, "chat");
});

test("a chat that is not in the backup has ended, and can still be read", async () => {
  for (const last of [null, { id: "earlier", visitor: "v", status: "ended" as const, created_at: 0 }]) {
    const server = new Server();
    server.talk("c", "waiting", 2);
    const session = await open(server);
    server.chat = last;
    server.messages = [];
    server.restored();
    await pass(10);
    assert.equal(session.store.get().phase, "ended");
    assert.deepEqual(shown(session), ["c1", "c2"]);
  }
});

test("a chat that the server did not have begins anew when an event brings it", async () => {
  const server = new Server();
  server.talk("c", "waiting", 2);
  const session = await open(server);
  server.chat = null;
  server.reset();
  await pass(10);
  server.talk("c", "waiting", 0);
  server.event("chat.created");
  await pass(10);
  assert.deepEqual(shown(session), []);
  assert.equal(session.store.get().phase, "chat");
});

test("who is filling in the form for his next chat is not taken back to the last one", async () => {
  const server = new Server();
  server.talk("c", "chatting", 1);
  const session = await open(server);
  server.talk("c", "ended", 1);
  await session.end();
  await session.begin();
  server.restored();
  await pass(10);
  assert.equal(session.store.get().phase, "prechat");
});

test("a long chat is shown to its end", async () => {
  const server = new Server();
  server.talk("c", "chatting", 2001);
  const session = await open(server);
  await pass(10);
  assert.equal(shown(session).length, 2001);
});

test("if the loader gets no other token, it is asked again", async () => {
  const server = new Server();
  let asked = 0;
  await open(server, (m) => void (m.t === "renew" && asked++));
  server.unknown = true;
  server.restored();
  await pass(10);
  assert.equal(asked, 1);
  await pass(15000);
  assert.equal(asked, 2);
});

test("an answer that an event has overtaken does not undo it", async () => {
  const server = new Server();
  server.talk("c", "waiting", 0);
  const session = await open(server);
  server.late = 1000;
  await pass(8500); // it has asked for its place in the queue
  server.talk("c", "chatting", 0);
  server.event("chat.assigned");
  await pass(3000);
  assert.equal(session.store.get().chat?.status, "chatting");
});

test("a message whose answer a restore has overtaken is sent again", async () => {
  const server = new Server();
  server.talk("c", "chatting", 3);
  const session = await open(server);
  server.late = 1000;
  session.send("hello");
  await pass(10);
  server.late = 0;
  server.talk("c", "chatting", 1);
  server.restored();
  await pass(3000);
  assert.deepEqual(session.store.get().messages.map((m) => m.seq), [1, 2]);
});

test("a request whose answer got lost and whose chat came is not repeated by the next one", async () => {
  const server = new Server();
  const session = await open(server);
  server.cut = true;
  await session.request({ name: "Ada" });
  server.talk("c", "chatting", 0);
  server.event("chat.created");
  await pass(10);
  assert.equal(session.store.get().error, null);
  server.talk("c", "ended", 0);
  await session.end();
  await session.begin();
  await session.request({ name: "Ada" });
  assert.equal(server.requests.size, 2);
});
