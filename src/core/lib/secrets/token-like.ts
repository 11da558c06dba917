/** Recognises the tokens that some servers take in the path of a URL, as Cloudsmith, Gemfury and conda's channels do. */

/** Twelve or more letters and digits in a row, with both a letter and a digit, or with at least four changes from lower to upper case. */
export const TOKEN_LIKE: RegExp = /(?<![a-zA-Z\d])(?=[a-zA-Z]*\d|(?:[A-Z]*[a-z]+(?=[A-Z])){4})(?=\d*[a-zA-Z])[a-zA-Z\d]{12,}/g

/** A path as it may be shown and logged. A segment that may be a token is left out, unless it is the name of the file. */
export function withoutTokens(path: string): string {
  return path.replaceAll(/[^/]+(?=\/)/g, (segment) => (segment.search(TOKEN_LIKE) < 0 ? segment : '…'))
}
