/** A session's cipher that hides nothing. It only tags datagrams, with the kernel's SipHash. */
export function plainCipher(kernel) {
  const tagKey = new Uint8Array(16).fill(7)
  return {
    blockOverheadBytes: 0,
    controlOverheadBytes: 0,
    sealBlock: (_block, payload) => payload,
    openBlock: (_block, sealed) => sealed,
    sealControl: (_sender, _counter, _header, payload) => payload,
    openControl: (_sender, _counter, _header, sealed) => sealed,
    tagData: (covered) => kernel.sipHash(tagKey, covered),
  }
}
