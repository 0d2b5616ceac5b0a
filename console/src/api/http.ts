/** Sends unary and streaming requests to the JSON gateway. */
import { signal } from "@preact/signals";
import { loginWanted, session } from "./session";

/**
 * The gRPC codes of requests that had no effect: InvalidArgument, NotFound, PermissionDenied, ResourceExhausted,
 * FailedPrecondition, OutOfRange and Unauthenticated.
 */
const REJECTIONS = [3, 5, 7, 8, 9, 11, 16];
/** A signed token is outdated after any change to users or roles. A client certificate does not replace a token. */
const LOGIN_ERRORS = /user name is empty|invalid auth token|revision of auth store is old|^CommonName of client/;
const UNKNOWN = 2;
const RESOURCE_EXHAUSTED = 8;
const UNIMPLEMENTED = 12;
const UNAVAILABLE = 14;
/** The first and the longest pause after a rate limit, and the number of attempts, which span about half a minute. */
const PACE = { firstMs: 50, mostMs: 1000, attempts: 35 };

/** The server, or a proxy in front of it, responded with an error. */
export class ApiError extends Error {
  constructor(
    /** The gRPC status code. */
    readonly code: number,
    message: string,
  ) {
    super(message.replace(/^etcdserver: /, ""));
  }

  /** Whether the request failed because the token is missing, expired or outdated. */
  get isLogin(): boolean {
    return this.code === 16 || LOGIN_ERRORS.test(this.message);
  }

  /** Whether the user lacks permission. */
  get isForbidden(): boolean {
    return this.code === 7;
  }

  /** Whether the request is known to have had no effect. After other errors, such as a timeout, it may have had one. */
  get isRejection(): boolean {
    return REJECTIONS.includes(this.code);
  }

  /** Whether a limit on requests per second rejected the request. */
  get isRateLimited(): boolean {
    return this.code === RESOURCE_EXHAUSTED && /^limit exceeded.* per second$/.test(this.message);
  }

  /** Whether the same request may succeed later. */
  get isTransient(): boolean {
    return this.code === UNAVAILABLE;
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

/**
 * Yields the responses of a streaming request until the server ends it. An array is sent as several requests on one
 * stream. `abort` also cancels the stream on the server.
 */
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
      // Splitting only the new chunk keeps a long line from being scanned once per chunk.
      const [first = "", ...others] = value.split("\n");
      const whole = [rest + first, ...others];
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

/** Sends a request, and slows down under a rate limit, so that an import or an export can finish. */
async function send(path: string, body: object, token: string | undefined, abort?: AbortSignal): Promise<Response> {
  for (let failures = 0; ; failures++) {
    try {
      return await attempt(path, body, token, abort);
    } catch (error) {
      if (!(error instanceof ApiError && error.isRateLimited) || failures + 1 >= PACE.attempts) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, Math.min(PACE.firstMs * 2 ** failures, PACE.mostMs)));
  }
}

async function attempt(path: string, body: object, token: string | undefined, abort?: AbortSignal): Promise<Response> {
  const headers: Record<string, string> = { "content-type": "application/json" };
  if (token !== undefined) headers["authorization"] = token;
  const json = [body].flat().map((request) => JSON.stringify(request));
  let response: Response;
  try {
    response = await fetch(path, { method: "POST", headers, body: json.join("\n"), signal: abort ?? null });
  } catch (error) {
    if (abort?.aborted) throw error;
    connected.value = false;
    throw new ConnectionError();
  }
  if (!connected.value) returns.value++;
  connected.value = true;
  if (response.ok) return response;
  throw refused(await failureOf(response), token);
}

async function failureOf(response: Response): Promise<Required<Failure>> {
  const text = await response.text().catch(() => "");
  let said: Failure = {};
  try {
    const failure = JSON.parse(text) as Failure & { error?: Failure | string };
    // Streaming routes nest the status in `error`.
    said = typeof failure.error === "object" ? failure.error : failure;
  } catch {
    if (response.headers.get("content-type")?.startsWith("text/plain") && text) said = { message: text.trim() };
  }
  // Errors from a proxy, and those that precede the gateway, have only an HTTP status.
  const { status } = response;
  const code =
    { 404: UNIMPLEMENTED, 413: RESOURCE_EXHAUSTED }[status] ?? (status >= 502 && status <= 504 ? UNAVAILABLE : UNKNOWN);
  return { code: said.code ?? code, message: said.message ?? `HTTP ${status}` };
}

function refused({ code, message }: { code: number; message: string }, token: string | undefined): ApiError {
  const error = new ApiError(code, message);
  // A late response to a request with an expired token says nothing about the token that replaced it.
  if (error.isLogin && token === session.value?.token) loginWanted.value = true;
  return error;
}
