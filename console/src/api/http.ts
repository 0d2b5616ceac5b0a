/** Sends unary and streaming requests to the JSON gateway. */
import { signal } from "@preact/signals";
import { loginWanted, session } from "./session";

/** The server rejected the request. */
export class ApiError extends Error {
  constructor(
    /** The gRPC status code. */
    readonly code: number,
    message: string,
  ) {
    super(message.replace(/^etcdserver: /, ""));
  }

  /** Whether the request failed because the token is missing or expired. */
  get isLogin(): boolean {
    return this.code === 16 || /user name is empty|invalid auth token/.test(this.message);
  }

  /** Whether the user lacks permission. */
  get isForbidden(): boolean {
    return this.code === 7;
  }
}

/** The server could not be reached. */
export class ConnectionError extends Error {
  constructor() {
    super("cannot reach the server");
  }
}

/** Whether the last request reached the server. */
export const connected = signal(true);
/** Counts reconnections, so that views can reload after one. */
export const returns = signal(0);

/** Sends a unary request and returns the response. */
export async function call<Reply>(path: string, body: object, abort?: AbortSignal): Promise<Reply> {
  const response = await send(path, body, session.value?.token, abort);
  const reply = (await response.json().catch(() => {
    throw new ConnectionError();
  })) as Reply;
  return reply;
}

/** Yields the responses of a streaming request until the server ends it. `abort` also cancels it on the server. */
export async function* lines<Reply>(path: string, body: object, abort: AbortSignal): AsyncGenerator<Reply> {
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
        const { result, error } = JSON.parse(line) as { result?: Reply; error?: { code: number; message: string } };
        if (error) throw refused(error, token);
        if (result) yield result;
      }
    }
  } catch (error) {
    if (error instanceof ApiError || abort.aborted) throw error;
    throw new ConnectionError();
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
    throw new ConnectionError();
  }
  if (!connected.value) returns.value++;
  connected.value = true;
  if (response.ok) return response;
  const failure = (await response.json().catch(() => ({}))) as Failure & { error?: Failure | string };
  // Streaming routes nest the status in `error`.
  const said = typeof failure.error === "object" ? failure.error : failure;
  throw refused({ code: said.code ?? 2, message: said.message ?? `HTTP ${response.status}` }, token);
}

function refused({ code, message }: { code: number; message: string }, token: string | undefined): ApiError {
  const error = new ApiError(code, message);
  // A late response to a request with an expired token says nothing about the token that replaced it.
  if (error.isLogin && token === session.value?.token) loginWanted.value = true;
  return error;
}
