/** Checks that the subscriber gets each message once and in order, or is told that it has missed it. */
import type { History, Message } from '../history.ts'
import type { Violation } from './violation.ts'

export function checkMessages(history: History): Violation[] {
  const lost = lostMessages(history).map(({ publisher, seq }) => `${seq} of ${publisher} has neither come nor been reported`)
  return [...disorderOf(history), ...lost].map((what) => ({ check: 'message', subject: 'messages', what }))
}

export function lostMessages({ published, heard }: History): Message[] {
  // A new epoch keeps the messages up to which it agrees with the old one, so a message may come under either.
  const come = new Set(heard.flatMap((line) => (line.type === 'message' ? [`${line.publisher} ${line.seq} ${line.payload}`] : [])))
  const missed = heard.filter((line) => line.type === 'missed')
  const isReported = ({ epoch, seq }: Message): boolean =>
    missed.some((range) => range.epoch === epoch && range.from <= seq && seq <= (range.to ?? Infinity))
  return published.filter((message) => !come.has(`${message.publisher} ${message.seq} ${message.payload}`) && !isReported(message))
}

/** Only a subscriber that was killed may go back. A publisher that repeats a request must not publish twice. */
function disorderOf({ heard }: History): string[] {
  const complaints: string[] = []
  const lastSeqs = new Map<string, number>()
  const seqsByPayload = new Map<string, number>()
  for (const line of heard) {
    if (line.type === 'start') lastSeqs.clear()
    if (line.type !== 'message') continue
    const { publisher, epoch, seq, payload } = line
    if (seq <= (lastSeqs.get(epoch) ?? 0)) complaints.push(`${seq} of ${publisher} comes after ${lastSeqs.get(epoch)}`)
    if ((seqsByPayload.get(`${publisher} ${payload}`) ?? seq) !== seq) complaints.push(`${publisher} has published ${payload} twice`)
    lastSeqs.set(epoch, seq)
    seqsByPayload.set(`${publisher} ${payload}`, seq)
  }
  return complaints
}
