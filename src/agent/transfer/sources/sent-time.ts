/**
 * Chooses the time of change that a source's entry is sent with. A time before 1970 is rounded down to a second, because tools disagree
 * on the fraction of a negative time. Agents before 0.7.0 refuse such a time, so it is sent only if the order asks for times.
 */

/** 1901-12-13. Linux file systems keep no earlier time. */
const MIN_SECONDS = -(2 ** 31)

export function sentTimeUs(modifiedAtUs: number): number {
  return modifiedAtUs >= 0 ? modifiedAtUs : Math.max(MIN_SECONDS, Math.floor(modifiedAtUs / 1e6)) * 1e6
}

/** The time of the source itself, which every order carries. */
export function sentTimeMs(modifiedAtMs: number, hasTimes: boolean): number {
  return modifiedAtMs < 0 && hasTimes ? sentTimeUs(modifiedAtMs * 1000) / 1000 : Math.max(0, modifiedAtMs)
}
