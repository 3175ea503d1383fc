import { ApiError, call, Caller, CallOptions } from "../shared/call";
import { Hosts } from "../shared/hosts";
import { complete, lacks, merge } from "../shared/messages";
import { Entry, Outbox, session } from "../shared/outbox";
import { Store } from "../shared/store";
import { Connection, since, Sync } from "../shared/sync";
import { TypingSignal, typingFor } from "../shared/typing";
import { onWake } from "../shared/wake";
import { Agent, AgentStatus, Chat, Cursor, Department, Frame, Message, Sent, Visitor } from "../shared/types";
import { Alerts } from "./alerts";
import { apply, Changes } from "./events";
import { Inbox, said } from "./inbox";
import { Settings } from "./settings/settings";

export type Selection = { kind: "chat"; id: string } | { kind: "visitors" } | { kind: "visitor"; id: string } | { kind: "inbox"; id?: string } | { kind: "team" } | { kind: "settings" };

export interface View {
  ready: boolean;
  me: Agent;
  chats: Record<string, Chat>;
  visitors: Record<string, Visitor>;
  agents: Record<string, Agent>;
  departments: Record<string, Department>;
  messages: Record<string, Message[]>;
  /** Up to which message each chat was read. It is kept by epoch: after a restore, other messages get the same numbers. */
  seen: Record<string, number>;
  /** What visitors are typing, by chat. */
  typing: Record<string, { preview: string; until: number }>;
  /** Details of visitors that were looked at; null while they cannot be had. */
  details: Record<string, Visitor | null>;
  outbox: Entry[];
  selected: Selection;
  connection: Connection;
  /** What went wrong last, for the agent to read. */
  error: ApiError | null;
  /** A word that something worked. */
  notice: string;
}

interface Page<T> {
  next_cursor?: string;
  chats?: T[];
  visitors?: T[];
  agents?: T[];
  departments?: T[];
}

/** More than this many of anything is not looked at by one person. */
const mostListed = 1000;

/** Everything the console shows, and what an agent does with it. */
export class Desk {
  readonly store: Store<View>;
  readonly inbox = new Inbox((method, path, body) => this.call(method, path, body), (error) => this.failed(error));
  readonly settings = new Settings((method, path, body, options) => this.call(method, path, body, options), (error) => this.failed(error));
  private caller: Caller;
  private sync: Sync | null = null;
  private outbox: Outbox;
  private signals: Record<string, TypingSignal> = {};
  /** What was written into each chat and not sent: agents go from one chat to the next. */
  private drafts: Record<string, string>;
  /** Of the state that was loaded. */
  private epoch = "";
  /** Chats whose messages are being loaded. */
  private loading = new Set<string>();
  /** Why that has failed last: it is shown until they come. */
  private unloaded: ApiError | null = null;
  private stopped = false;
  private retry: ReturnType<typeof setTimeout> | undefined;

  constructor(
    caller: Caller,
    private hosts: Hosts,
    me: Agent,
    private alerts: Alerts,
    private name: (view: View, chat: Chat) => string,
    private words: { chat(name: string): string },
    private unauthorized: () => void,
  ) {
    this.caller = caller;
    this.drafts = recall("drafts:" + me.id);
    this.store = new Store<View>({
      ready: false,
      me,
      chats: {},
      visitors: {},
      agents: {},
      departments: {},
      messages: {},
      seen: {},
      typing: {},
      details: {},
      outbox: [],
      selected: { kind: "visitors" },
      connection: "connecting",
      error: null,
      notice: "",
    });
    this.outbox = new Outbox({
      storage: session(),
      key: "parlor-console-outbox:" + me.id,
      send: (e) => call<Sent>(this.caller, "POST", `/v1/chats/${e.chat}/messages`, { client_id: e.client_id, text: e.text }, { key: e.client_id }),
      epoch: () => this.sync?.cursor.epoch,
      sent: (e, sent) => this.addMessages(e.chat, [{ ...sent, from: { type: "agent", id: me.id, name: me.name }, type: "text", text: e.text, client_id: e.client_id }]),
      changed: (outbox) => this.store.set({ outbox }),
    });
    this.store.set({ outbox: this.outbox.list });
    this.store.watch(() => this.alerts.count(this.unreadAll()));
    onWake(() => {
      this.sync?.wake();
      if (!this.stopped) this.outbox.wake();
    });
  }

  get view(): View {
    return this.store.get();
  }

  /** Begins to follow the site; with status, takes that on first. */
  async start(status?: AgentStatus): Promise<void> {
    try {
      if (status) await this.call("PUT", "/v1/me/status", { status });
      const me = await this.call<{ agent: Agent; hosts?: string[] } & Cursor>("GET", "/v1/me");
      this.hosts.add(me.hosts);
      this.store.set({ me: me.agent });
      this.sync = this.syncFrom({ epoch: me.epoch, seq: me.seq });
      await this.load();
      if (this.stopped) return;
      this.sync.start();
      this.outbox.flush();
    } catch (e) {
      if (this.stopped) return;
      const error = e as ApiError;
      if (error.unauthorized) return this.unauthorized();
      this.store.set({ error, connection: "offline" });
      this.retry = setTimeout(() => void this.start(status), 3000);
    }
  }

  stop(): void {
    this.stopped = true;
    clearTimeout(this.retry);
    this.sync?.stop();
    this.outbox.close();
    this.alerts.count(0);
  }

  private syncFrom(cursor: Cursor): Sync {
    return new Sync({
      ...this.caller,
      base: "/v1",
      cursor,
      frames: (frames) => this.take(frames),
      reset: () => this.load(),
      state: (connection) => {
        this.store.set({ connection });
        if (connection === "online") this.outbox.wake();
      },
      unauthorized: () => this.unauthorized(),
    });
  }

  /** Loads what is there now: at the start, and when too much was missed. */
  private async load(): Promise<void> {
    const me = this.view.me.id;
    const [waiting, mine, visitors, agents, departments] = await Promise.all([
      this.list<Chat>("chats", "/v1/chats?status=waiting"),
      this.list<Chat>("chats", `/v1/chats?status=chatting&agent=${encodeURIComponent(me)}`),
      this.list<Visitor>("visitors", "/v1/visitors"),
      this.list<Agent>("agents", "/v1/agents"),
      this.list<Department>("departments", "/v1/departments"),
      this.inbox.load(),
    ]);
    const over = await this.endedMeanwhile(mine);
    const messages: Record<string, Message[]> = {};
    await Promise.all([...mine, ...over].map(async (c) => (messages[c.id] = await this.fetchMessages(c.id, 0))));
    const agent = agents.find((a) => a.id === me);
    const { epoch } = this.sync!.cursor;
    const seen = epoch === this.epoch ? this.view.seen : recall<number>("seen:" + epoch);
    this.epoch = epoch;
    this.store.set({
      ready: true,
      error: null,
      me: agent || this.view.me,
      chats: byId([...waiting, ...mine, ...over]),
      visitors: byId(visitors.filter((v) => v.status !== "left")),
      agents: byId(agents),
      departments: byId(departments),
      messages,
      seen,
    });
    this.leaveLost();
    this.read();
    if (this.view.me.role === "admin") void this.settings.reload();
  }

  /** Those of the agent's chats that are over: they stay until he has taken them off, with what was said last. */
  private async endedMeanwhile(ongoing: Chat[]): Promise<Chat[]> {
    const me = this.view.me.id;
    const gone = Object.values(this.view.chats).filter((c) => c.agent === me && !ongoing.some((o) => o.id === c.id));
    const now = await Promise.all(
      gone.map((c) =>
        this.call<Chat>("GET", "/v1/chats/" + c.id).catch((e: ApiError) => {
          if (e.status === 404) return null;
          throw e;
        }),
      ),
    );
    return now.filter((c): c is Chat => c?.status === "ended" && c.agent === me);
  }

  /** A chat that went to somebody else, or back into a queue, is not looked at any more. */
  private leaveLost(): void {
    const { selected } = this.view;
    if (selected.kind === "chat" && !this.isMine(selected.id)) this.select({ kind: "visitors" });
  }

  private isMine(chat: string): boolean {
    return this.view.chats[chat]?.agent === this.view.me.id;
  }

  private async list<T>(name: keyof Page<T>, path: string): Promise<T[]> {
    const all: T[] = [];
    let cursor: string | undefined;
    do {
      const page: Page<T> = await this.call("GET", path + (path.includes("?") ? "&" : "?") + "limit=200" + (cursor ? "&cursor=" + encodeURIComponent(cursor) : ""));
      all.push(...((page[name] as T[] | undefined) || []));
      cursor = page.next_cursor;
    } while (cursor && all.length < mostListed);
    return all;
  }

  private async fetchMessages(chat: string, after: number): Promise<Message[]> {
    const all: Message[] = [];
    for (;;) {
      const { messages } = await this.call<{ messages: Message[] }>("GET", `/v1/chats/${chat}/messages?after=${after}&limit=200`);
      all.push(...messages);
      if (messages.length < 200) return all;
      after = messages[messages.length - 1].seq;
    }
  }

  /** Calls the API as the agent; a failure is the caller's to show. */
  call<T = unknown>(method: string, path: string, body?: unknown, options?: CallOptions): Promise<T> {
    return call<T>(this.caller, method, method === "GET" && this.sync ? since(this.sync.cursor, path) : path, body, options);
  }

  /** Runs what the agent asked for; a failure is shown, the answer says whether it worked. */
  private async act(method: string, path: string, body?: unknown): Promise<boolean> {
    try {
      await this.call(method, path, body);
      this.store.set({ error: null });
      return true;
    } catch (e) {
      this.failed(e as ApiError);
      return false;
    }
  }

  private failed(error: ApiError): void {
    if (error.unauthorized) this.unauthorized();
    else this.store.set({ error });
  }

  /** The visitor whose details are shown, if any. */
  visitor(): string {
    const { selected, chats } = this.view;
    return (selected.kind === "chat" ? chats[selected.id]?.visitor : "id" in selected ? selected.id : "") || "";
  }

  select(selected: Selection): void {
    this.store.set({ selected });
    this.read();
    const visitor = this.visitor();
    if (visitor) void this.look(visitor);
    this.fillGaps();
  }

  /** The agent has seen what the selected chat says. */
  read(): void {
    const { selected, messages, seen } = this.view;
    if (selected.kind !== "chat" || document.hidden) return;
    const list = messages[selected.id] || [];
    const last = list.length ? list[list.length - 1].seq : 0;
    if ((seen[selected.id] || 0) >= last) return;
    this.store.set({ seen: { ...seen, [selected.id]: last } });
    keep("seen:" + this.epoch, this.view.seen);
  }

  unread(chat: Chat): number {
    const { messages, seen, me } = this.view;
    if (chat.agent !== me.id) return 0;
    const list = messages[chat.id] || [];
    // What he has answered he has read, if perhaps in another tab.
    const from = list.reduce((seq, m) => (m.from.id === me.id ? Math.max(seq, m.seq) : seq), seen[chat.id] || 0);
    return list.filter((m) => m.from.type === "visitor" && m.seq > from).length;
  }

  private unreadAll(): number {
    return Object.values(this.view.chats).reduce((n, c) => n + this.unread(c) + (c.agent === this.view.me.id && c.status === "chatting" && !c.accepted_at ? 1 : 0), 0);
  }

  /** How many chats go on with the agent: who signs out leaves their visitors without an answer. */
  talking(): number {
    const { chats, me } = this.view;
    return Object.values(chats).filter((c) => c.agent === me.id && c.status === "chatting").length;
  }

  async setStatus(status: AgentStatus): Promise<void> {
    const { me } = this.view;
    if ((await this.act("PUT", "/v1/me/status", { status })) && me === this.view.me) this.store.set({ me: { ...me, status } });
  }

  /** Takes a chat that was given to this agent. */
  async accept(chat: string): Promise<void> {
    await this.change(chat, "accept", { accepted_at: Date.now() });
  }

  /** Takes a chat out of the queue. */
  async pull(chat: string): Promise<void> {
    const taken = await this.change(chat, "accept", { status: "chatting", agent: this.view.me.id, accepted_at: Date.now() });
    if (taken && this.isMine(chat)) this.select({ kind: "chat", id: chat });
  }

  transfer(chat: string, to: { department?: string; agent?: string }): Promise<boolean> {
    return this.act("POST", `/v1/chats/${chat}/transfer`, to);
  }

  async end(chat: string): Promise<void> {
    this.signals[chat]?.stop();
    await this.change(chat, "end", { status: "ended" });
  }

  /** Takes a chat that is over off the list. */
  dismiss(chat: string): void {
    const chats = { ...this.view.chats };
    delete chats[chat];
    this.store.set({ chats });
    this.keepDraft(chat, "");
    this.select({ kind: "visitors" });
  }

  invite(visitor: string, text: string): Promise<boolean> {
    return this.act("POST", `/v1/visitors/${visitor}/invitations`, { text });
  }

  notice(notice: string): void {
    this.store.set({ notice });
  }

  clear(): void {
    this.store.set({ error: null, notice: "" });
  }

  send(chat: Chat, text: string): void {
    this.signals[chat.id]?.stop();
    this.keepDraft(chat.id, "");
    // Who answers has accepted.
    if (!chat.accepted_at) void this.accept(chat.id);
    this.outbox.add(chat.id, text);
  }

  resend(clientId: string): void {
    this.outbox.retry(clientId);
  }

  discard(clientId: string): void {
    this.outbox.discard(clientId);
  }

  /** What was written into a chat before, and not sent. */
  draft(chat: string): string {
    return this.drafts[chat] || "";
  }

  private keepDraft(chat: string, text: string): void {
    if (text) this.drafts[chat] = text;
    else delete this.drafts[chat];
    keep("drafts:" + this.view.me.id, this.drafts);
  }

  input(chat: string, text: string): void {
    this.keepDraft(chat, text);
    const signal = (this.signals[chat] = this.signals[chat] || new TypingSignal((typing) => this.tellTyping(chat, typing)));
    signal.input(text);
  }

  private tellTyping(chat: string, typing: boolean): void {
    if (this.sync?.say({ op: "typing", chat, typing })) return;
    this.call("POST", `/v1/chats/${chat}/typing`, { typing }).catch(() => {
      // It may be lost.
    });
  }

  /** Loads what the details of a visitor show. */
  async look(visitor: string): Promise<void> {
    let found: Visitor | null = null;
    try {
      found = await this.call<Visitor>("GET", "/v1/visitors/" + visitor);
    } catch {
      // Shown as such; what we know from the list stays visible.
    }
    this.store.set({ details: { ...this.view.details, [visitor]: found } });
  }

  /** Loads what the agent's chats lack: he gets no events of what is said before one is his. */
  private fillGaps(): void {
    const { chats, messages } = this.view;
    for (const id in chats) if (this.isMine(id) && (!messages[id] || lacks(messages[id], chats[id]))) void this.refresh(id);
  }

  private async refresh(chat: string): Promise<void> {
    if (this.stopped || this.loading.has(chat)) return;
    this.loading.add(chat);
    const epoch = this.epoch;
    try {
      const messages = await this.fetchMessages(chat, complete(this.view.messages[chat] || []));
      if (epoch === this.epoch) this.addMessages(chat, messages, true);
      if (this.unloaded && this.view.error === this.unloaded) this.store.set({ error: null });
    } catch (e) {
      if (this.isMine(chat)) this.store.set({ error: (this.unloaded = e as ApiError) });
      // Or it would be tried again with each event of the site.
      await new Promise((done) => setTimeout(done, 1000));
    }
    this.loading.delete(chat);
    clearTimeout(this.retry);
    this.retry = setTimeout(() => this.fillGaps(), 3000);
  }

  private addMessages(chat: string, more: Message[], known = false): void {
    for (const m of more) this.outbox.confirm(m.client_id);
    const before = this.view.messages[chat] || [];
    const messages = merge(before, more);
    if (messages === before && !known) return;
    this.store.set({ messages: { ...this.view.messages, [chat]: messages } });
    this.read();
  }

  /** Does something to a chat, and shows it before the event says so; unless one has overtaken the answer, which may be out of date then. */
  private async change(chat: string, action: "accept" | "end", part: Partial<Chat>): Promise<boolean> {
    const known = this.view.chats[chat];
    const done = await this.act("POST", `/v1/chats/${chat}/${action}`, {});
    if (done && known && known === this.view.chats[chat]) this.store.set({ chats: { ...this.view.chats, [chat]: { ...known, ...part } } });
    return done;
  }

  /** Applies events, in order, and does what follows from them. */
  private take(frames: Frame[]): void {
    const changes: Changes = apply(this.view, frames);
    this.store.set(changes.view);
    this.leaveLost();
    for (const [chat, messages] of Object.entries(changes.messages)) this.addMessages(chat, messages);
    this.fillGaps();
    for (const chat of changes.given) this.alerts.raise(this.words.chat(this.name(this.view, chat)), chat.page_url || "", chat.id);
    for (const m of changes.fresh) {
      const { selected } = this.view;
      if (document.hidden || selected.kind !== "chat" || selected.id !== m.chat.id) this.alerts.raise(this.name(this.view, m.chat), m.message.text, m.chat.id);
    }
    for (const { chat, typing, preview } of changes.typing) this.heardTyping(chat, typing, preview);
    for (const m of this.inbox.take(frames)) this.alerts.raise(m.name || m.email || "", said(m).map(([, text]) => text).join("\n"), m.id);
    if (this.view.me.role === "admin") this.settings.take(frames);
    const shown = this.visitor();
    if (shown && changes.touched.has(shown)) void this.look(shown);
  }

  private heardTyping(chat: string, typing: boolean, preview: string): void {
    const until = Date.now() + typingFor;
    const all = { ...this.view.typing };
    if (typing) all[chat] = { preview, until };
    else delete all[chat];
    this.store.set({ typing: all });
    if (typing) {
      setTimeout(() => {
        if (this.view.typing[chat]?.until === until) this.heardTyping(chat, false, "");
      }, typingFor);
    }
  }
}

/** What this tab keeps over a reload, by chat. */
function recall<T>(name: string): Record<string, T> {
  try {
    return JSON.parse(session()?.getItem("parlor-console-" + name) || "{}");
  } catch {
    return {};
  }
}

function keep(name: string, value: Record<string, unknown>): void {
  try {
    session()?.setItem("parlor-console-" + name, JSON.stringify(value));
  } catch {
    // It lasts as long as the page.
  }
}

function byId<T extends { id: string }>(list: T[]): Record<string, T> {
  const all: Record<string, T> = {};
  for (const one of list) all[one.id] = one;
  return all;
}
