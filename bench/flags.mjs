/** Checks the values of a bench's flags. */

/** The names in a list with commas. Throws unless each is a key of `known`. */
export function namesIn(known, list) {
  const names = [...new Set(list.split(','))]
  const unknown = names.find((name) => !Object.hasOwn(known, name))
  if (unknown !== undefined) throw new Error(`"${unknown}" is not known`)
  return names
}

/** Gives `value`. Throws unless it is a whole number of at least `least`. */
export function atLeast(least, value, flag) {
  if (!Number.isInteger(value) || value < least) throw new Error(`${flag} must be a whole number of at least ${least}`)
  return value
}

/** Gives the options that `read` returns. If it throws, prints the reason and the usage, and exits with 2. */
export function optionsOrExit(usage, read) {
  try {
    return read()
  } catch (error) {
    process.stderr.write(`NOT MEASURED: ${error.message}\n${usage}\n`)
    return process.exit(2)
  }
}
