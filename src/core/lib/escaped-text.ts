/** Makes the text of users and of other machines safe inside a message or a command. */

const SHORT_FORMS: Readonly<Record<string, string>> = { '\t': '\\t', '\n': '\\n', '\r': '\\r' }

/**
 * Writes control characters and other invisible ones as escapes, such as `\r` and `\u001b`. The result is one line, and cannot control a
 * terminal. Backslashes stay, so escaping twice changes nothing more.
 */
export function escaped(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, (character) => {
    const digits = character.codePointAt(0)!.toString(16).padStart(4, '0')
    return SHORT_FORMS[character] ?? (digits.length > 4 ? `\\u{${digits}}` : `\\u${digits}`)
  })
}

/** Quotes a text so that a POSIX shell reads it as one word. */
export function shellWord(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
}
