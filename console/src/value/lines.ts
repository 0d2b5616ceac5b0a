/** Restores CRLF line endings, which browsers convert to LF in a text area. */
export function endLinesAs(before: string, text: string): string {
  const isWindows = before.includes("\r\n") && !/(^|[^\r])\n/.test(before);
  return isWindows ? text.replace(/\r?\n/g, "\r\n") : text;
}

/** Whether `endLinesAs` can restore every carriage return in `text`. */
export function survivesTextArea(text: string): boolean {
  return endLinesAs(text, text.replace(/\r\n?/g, "\n")) === text;
}
