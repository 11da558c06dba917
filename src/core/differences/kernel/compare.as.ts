/** Whether `length` bytes at `a` and at `b` are the same. It may read up to 15 bytes past them. */
export function isSame(a: usize, b: usize, length: usize): bool {
  let at: usize = 0
  for (; at + 16 <= length; at += 16) {
    if (v128.any_true(v128.xor(v128.load(a + at), v128.load(b + at)))) return false
  }
  for (; at < length; at++) if (load<u8>(a + at) != load<u8>(b + at)) return false
  return true
}
