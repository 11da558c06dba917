/** Judges why a content did not arrive. Deliveries, gets and blobs decide by this one table whether another attempt may help. */

export type Fault = 'provider-gone' | 'provider-empty' | 'damaged' | 'refusal' | 'source-wrong' | 'disk' | 'cancelled'

const CODES: Record<Fault, readonly string[]> = {
  /** The provider gives nothing any more. */
  'provider-gone': ['transfer-stalled', 'member-unreachable'],
  /** The provider has lost the content: it was collected or not yet on the disk at a crash, or the file with its bytes has changed. */
  'provider-empty': ['content-not-found', 'path-changed'],
  damaged: ['content-damaged'],
  /** The source refuses this URL or token, and may accept another. A shared reading may have used another order's expired signature. */
  refusal: ['source-forbidden', 'source-not-found', 'hub-refused', 'hub-not-found'],
  /** The source does not give the bytes that were asked for, whoever asks. */
  'source-wrong': ['source-refused', 'source-changed', 'digest-mismatch'],
  /** This machine cannot store the bytes. */
  disk: ['no-space', 'quota-exceeded', 'data-dir-unusable', 'data-dir-lost', 'too-many-open-files'],
  /** A reader cancels its reading when it hears of no node that wants the content, for example during a partition. */
  cancelled: ['cancelled'],
}

/** Whether an error, or its serialised form, is of one of these kinds. */
export function isFault(error: unknown, ...faults: readonly Fault[]): boolean {
  const code = (error as { code?: string } | null | undefined)?.code ?? ''
  return faults.some((fault) => CODES[fault].includes(code))
}
