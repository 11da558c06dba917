/**
 * The anti-replay window of RFC 4303 §3.4.3, for one sender's control packets. It tracks the newest 64 counters, and older ones count as
 * seen.
 */
export class ReplayWindow {
  #highest = -1
  /** Bit i is set if `highest − i` was seen. There are two halves because bit operations have 32 bits. */
  #low = 0
  #high = 0

  /** Whether the counter is new and not too old. It changes nothing, because the packet is not yet known to be authentic. */
  isNew(counter: number): boolean {
    const age = this.#highest - counter
    if (age < 0) return true
    if (age >= 64) return false
    return ((age < 32 ? this.#low >>> age : this.#high >>> (age - 32)) & 1) === 0
  }

  /** Records the counter of an authentic packet. */
  add(counter: number): void {
    const ahead = counter - this.#highest
    if (ahead > 0) {
      this.#shift(ahead)
      this.#highest = counter
      this.#low |= 1
      return
    }
    const age = -ahead
    if (age < 32) this.#low |= 1 << age
    else if (age < 64) this.#high |= 1 << (age - 32)
  }

  #shift(by: number): void {
    if (by >= 64) {
      this.#low = 0
      this.#high = 0
    } else if (by >= 32) {
      this.#high = this.#low << (by - 32)
      this.#low = 0
    } else {
      this.#high = (this.#high << by) | (this.#low >>> (32 - by))
      this.#low <<= by
    }
  }
}
