/** Restores CRLF line endings, which browsers convert to LF in a text area. */
export function endLinesAs(before: string, text: string): string {
  const isWindows = before.includes("\r\n") && !/(^|[^\r])\n/.test(before);
  return isWindows ? text.replace(/\r?\n/g, "\r\n") : text;
}
