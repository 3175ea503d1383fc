// What is between the browsers and the nodes: a load balancer, and lines that are slow and lose things.

const globals = globalThis as any;

/** The nodes' base URLs. */
const nodes: string[] = globals.process.argv.slice(2);
const { fetch: straight, WebSocket: Socket } = globalThis;

export const balancer = "http://balancer";
export const weather = { bad: false };

export const chance = (p: number) => Math.random() < p;
export const oneOf = <T>(list: T[]): T => list[Math.floor(Math.random() * list.length)];
export const sleep = (ms: number) => new Promise((done) => setTimeout(done, ms));

async function travel(): Promise<void> {
  if (!weather.bad) return;
  await sleep(Math.random() * (chance(0.2) ? 1500 : 20));
  if (chance(0.05)) throw new TypeError("lost on the way");
}

/** Asks a node as no browser does: at once, and with a position that makes it catch up. */
export async function ask(token: string, path: string, body?: unknown): Promise<any> {
  const headers = { "Content-Type": "application/json", ...(token && { Authorization: "Bearer " + token }) };
  const url = oneOf(nodes) + path + (path.includes("?") ? "&" : "?") + "since=0";
  const answer = await straight(url, { method: body ? "POST" : "GET", headers, body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`${path}: ${await answer.text()}`);
  return answer.json();
}

globals.fetch = async (url: string, init: RequestInit) => {
  await travel();
  const answer = await straight(url.replace(balancer, oneOf(nodes)), init);
  await travel();
  return answer;
};
globals.WebSocket = class extends Socket {
  constructor(url: string, protocols: string[]) {
    if (chance(0.01)) throw new Error("this page polls from now on");
    super(url.replace("balancer", new URL(oneOf(nodes)).host), protocols);
    setTimeout(() => weather.bad && this.close(), Math.random() * 20000);
  }
};
globals.window = {};
globals.location = { origin: balancer };
globals.document = { hidden: false, addEventListener() {} };
globals.addEventListener = () => {};
