// Visitors and agents with the logic of window and console, at real nodes (make browsers). After a line
// "go" on standard input they chat over bad lines; after "check" they stop, and each must come to show what
// the group has. The answer to both is a line: "ok …", or what is wrong.

import assert from "node:assert/strict";
import { ask, balancer, chance, oneOf, sleep, weather } from "./line";
import { Desk } from "../../console/desk";
import { Hosts } from "../../shared/hosts";
import { Chat, Message, PageAnswer } from "../../shared/types";
import { Session } from "../../window/session";

interface Person {
  /** Does something that the page offers now. */
  act(): unknown;
  /** Fails unless the page shows what the group has. */
  check(): Promise<void>;
}

const logins = ["alice", "bob"];
const password = "parlor-demo";
/** A poll that is lost is noticed after 35 s. */
const patience = 45000;

let said = 0;
const words = () => "message " + ++said;
const outline = (c: Chat | null) => c && `${c.id} ${c.status} ${c.status === "chatting" ? c.agent : ""}`;

function sameMessages(shown: Message[] = [], stored: Message[]): void {
  const lines = (list: Message[]) => list.map((m) => `${m.seq} ${m.text}`);
  assert.deepEqual(lines(shown), lines(stored));
  assert.equal(new Set(stored.map((m) => m.client_id || m.id)).size, stored.length);
}

function visitor({ token, epoch, seq, visitor }: PageAnswer): Person {
  const session = new Session({ token, hosts: [], cursor: { epoch, seq }, campaign: { id: "default" }, visitor: visitor.id, language: "en", open: true }, () => {});
  return {
    act() {
      const { phase } = session.store.get();
      if (phase === "chat") return chance(0.06) ? session.end() : session.send(words());
      if (phase === "prechat") return session.request({ name: "Ada" });
      if (phase !== "loading") return session.begin();
    },
    async check() {
      const { chat, messages } = await ask(token, "/v1/visitor/chat");
      const view = session.store.get();
      assert.deepEqual({ visitor: outline(view.phase === "chat" ? view.chat : null) }, { visitor: outline(chat?.status === "ended" ? null : chat) });
      if (chat && chat.id === view.chat?.id) sameMessages(view.messages, messages);
      assert.deepEqual(view.outbox.filter((e) => e.state !== "failed"), []);
    },
  };
}

async function agent(login: string): Promise<Person> {
  const { token, agent: me } = await ask("", "/v1/login", { login, password });
  const hosts = new Hosts([balancer]);
  const alerts = { count() {}, raise() {} } as any;
  const desk = new Desk({ hosts, token: () => token }, hosts, me, alerts, () => "", { chat: String }, () => console.log(login, "was signed out"));
  await desk.start("online");
  return {
    act() {
      const chat = oneOf(Object.values(desk.view.chats));
      if (desk.view.me.status !== "online") return desk.setStatus("online");
      if (!chat) return;
      if (chat.status === "ended") return desk.dismiss(chat.id);
      if (chat.status === "waiting") return desk.pull(chat.id);
      if (chance(0.3)) return desk.transfer(chat.id, chance(0.5) ? { agent: oneOf(logins) } : { department: "sales" });
      return chance(0.1) ? desk.end(chat.id) : desk.send(chat, words());
    },
    async check() {
      const mine: Chat[] = (await ask(token, "/v1/chats?status=chatting&agent=" + login)).chats;
      const waiting: Chat[] = (await ask(token, "/v1/chats?status=waiting")).chats;
      const shown = Object.values(desk.view.chats).filter((c) => c.status !== "ended");
      assert.deepEqual({ [login]: shown.map(outline).sort() }, { [login]: [...mine, ...waiting].map(outline).sort() });
      for (const { id } of mine) sameMessages(desk.view.messages[id], (await ask(token, `/v1/chats/${id}/messages`)).messages);
      assert.deepEqual(desk.view.outbox.filter((e) => e.state !== "failed"), []);
    },
  };
}

async function settled(people: Person[]): Promise<string> {
  for (const end = Date.now() + patience; ; await sleep(300)) {
    try {
      for (const p of people) await p.check();
      return `ok after ${said} messages`;
    } catch (e) {
      if (Date.now() > end) return String((e as Error).stack).replace(/\s+/g, " ");
    }
  }
}

async function main(): Promise<void> {
  const { process } = globalThis as any;
  const pages = await Promise.all(Array.from({ length: 14 }, () => ask("", "/v1/visitor/page", { site: "demo", url: "https://shop.example/" })));
  // The agents have two tabs each, and so have half of the visitors.
  const people = [...(await Promise.all([...logins, ...logins].map(agent))), ...[...pages, ...pages.slice(7)].map(visitor)];
  setInterval(() => weather.bad && oneOf(people).act(), 20);
  for await (const line of process.stdin) {
    weather.bad = String(line).trim() === "go";
    console.log(weather.bad ? "ok" : await settled(people));
  }
  process.exit();
}

void main();
