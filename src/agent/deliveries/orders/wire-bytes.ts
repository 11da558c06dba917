/** The field `wireBytes` of a receipt or of a get's result. It is there only if compression has saved something. */
export function wireBytesOf(counts: { readonly receivedBytes: number; readonly savedBytes?: number }): { wireBytes?: number } {
  const { receivedBytes, savedBytes = 0 } = counts
  return savedBytes > 0 ? { wireBytes: receivedBytes - savedBytes } : {}
}
