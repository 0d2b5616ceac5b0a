/** Decides how much text a browser can lay out at once. Some scripts take it quadratic time. */

/** Text within these limits is rendered in full, so it wraps and can be selected at once. */
const WHOLE_LINES = 2000;
const WHOLE_LENGTH = 100_000;
const EDITOR_LINES = 50_000;
const WRAPPED_LENGTH = 5000;
const RIGHT_TO_LEFT_RUNS = 10_000;

const RIGHT_TO_LEFT =
  /(?:[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefe\u{10800}-\u{10fff}\u{1e800}-\u{1efff}\p{Bidi_Control}] ?)+/u;

/** Returns whether the text has few changes of direction, and no pile of combining marks. */
const isSimple = (text: string): boolean =>
  text.split(RIGHT_TO_LEFT, RIGHT_TO_LEFT_RUNS).length < RIGHT_TO_LEFT_RUNS && !/(?<!\p{M})\p{M}{1000}/u.test(text);

const hasLines = (text: string, most: number): boolean => text.split("\n", most + 1).length <= most;

export const canWrap = (text: string): boolean => text.split("\n").every((line) => line.length <= WRAPPED_LENGTH);

export const fitsWhole = (text: string): boolean =>
  text.length <= WHOLE_LENGTH && hasLines(text, WHOLE_LINES) && canWrap(text) && isSimple(text);

export const fitsEditor = (text: string): boolean => hasLines(text, EDITOR_LINES) && isSimple(text);
