/** Calls to the server, as JSON: one answer, or many lines of them. */
import { signal } from "@preact/signals";
import { loginWanted, session } from "./session";

/** Why the server did not do what it was asked. */
export class Refused extends Error {
  constructor(
    /** gRPC's code. */
    readonly code: number,
    message: string,
  ) {
    super(message.replace(/^etcdserver: /, ""));
  }

  /** Users and roles are on, and nobody is logged in, or no longer. */
  get isLogin(): boolean {
    return this.code === 16 || /user name is empty|invalid auth token/.test(this.message);
  }

  /** The user's roles do not allow it. */
  get isForbidden(): boolean {
    return this.code === 7;
  }
}

/** The server did not answer. */
export class Lost extends Error {
  constructor() {
    super("no answer");
  }
}

/** Whether the server answered when it was asked last. */
export const connected = signal(true);
/** How often it answered again after it had not. */
export const returns = signal(0);

/** One request, one answer. */
export async function call<Answer>(path: string, body: object, abort?: AbortSignal): Promise<Answer> {
  const response = await send(path, body, session.value?.token, abort);
  const answer = (await response.json().catch(() => {
    throw new Lost();
  })) as Answer;
  return answer;
}

/** One request, answers as they come. Ends when the server ends it; `abort` ends it at the server too. */
export async function* lines<Answer>(path: string, body: object, abort: AbortSignal): AsyncGenerator<Answer> {
  const token = session.value?.token;
  const response = await send(path, body, token, abort);
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      const whole = (rest + value).split("\n");
      rest = whole.pop() ?? "";
      for (const line of whole) {
        if (line === "") continue;
        const { result, error } = JSON.parse(line) as { result?: Answer; error?: { code: number; message: string } };
        if (error) throw refused(error, token);
        if (result) yield result;
      }
    }
  } catch (error) {
    if (error instanceof Refused || abort.aborted) throw error;
    throw new Lost();
  } finally {
    void reader.cancel().catch(() => undefined);
  }
}

interface Failure {
  code?: number;
  message?: string;
}

async function send(path: string, body: object, token: string | undefined, abort?: AbortSignal): Promise<Response> {
  const headers: Record<string, string> = { "content-type": "application/json" };
  if (token !== undefined) headers["authorization"] = token;
  let response: Response;
  try {
    response = await fetch(path, { method: "POST", headers, body: JSON.stringify(body), signal: abort ?? null });
  } catch (error) {
    if (abort?.aborted) throw error;
    connected.value = false;
    throw new Lost();
  }
  if (!connected.value) returns.value++;
  connected.value = true;
  if (response.ok) return response;
  const failure = (await response.json().catch(() => ({}))) as Failure & { error?: Failure | string };
  // Streaming routes nest the status in `error`.
  const said = typeof failure.error === "object" ? failure.error : failure;
  throw refused({ code: said.code ?? 2, message: said.message ?? `HTTP ${response.status}` }, token);
}

function refused({ code, message }: { code: number; message: string }, token: string | undefined): Refused {
  const error = new Refused(code, message);
  // A late response to a request with an expired token says nothing about the token that replaced it.
  if (error.isLogin && token === session.value?.token) loginWanted.value = true;
  return error;
}
