/** Multicast sessions without any thread or socket, for tests. */
import type {
  MulticastSessions,
  ReceiverHandle,
  ReceiverListener,
  SenderHandle,
  SenderListener,
} from '../../multicast/session/session-client.ts'
import type { ReceiverEvent, ReceiverSettings, SenderEvent, SenderSettings } from '../../multicast/session/session-protocol.ts'

/** A session that a test plays the other side of. */
export class FakeSender implements SenderHandle {
  readonly settings: SenderSettings
  readonly listener: SenderListener
  readonly invitedNames: string[] = []
  readonly blocks: Uint8Array[] = []
  hasEnded = false
  isStopped = false
  isLow = false
  limitBytesPerSec: number = Infinity

  constructor(settings: SenderSettings, listener: SenderListener) {
    this.settings = settings
    this.listener = listener
  }

  say(event: SenderEvent): void {
    this.listener.event(event)
  }

  invited(names: readonly string[]): void {
    this.invitedNames.push(...names)
  }

  block(payload: Uint8Array): void {
    this.blocks.push(payload)
  }

  end(): void {
    this.hasEnded = true
  }

  limit(bytesPerSec: number): void {
    this.limitBytesPerSec = bytesPerSec
  }

  setLow(isLow: boolean): void {
    this.isLow = isLow
  }

  stop(): void {
    this.isStopped = true
  }
}

export class FakeReceiver implements ReceiverHandle {
  readonly settings: ReceiverSettings
  readonly listener: ReceiverListener
  hasLeft = false

  constructor(settings: ReceiverSettings, listener: ReceiverListener) {
    this.settings = settings
    this.listener = listener
  }

  say(event: ReceiverEvent): void {
    this.listener.event(event)
  }

  leave(): void {
    this.hasLeft = true
  }
}

export class FakeSessions implements MulticastSessions {
  readonly senders: FakeSender[] = []
  readonly receivers: FakeReceiver[] = []
  prepared = 0

  prepare(): void {
    this.prepared++
  }

  prepareReceiving(): void {
    this.prepared++
  }

  send(settings: SenderSettings, listener: SenderListener): SenderHandle {
    const sender = new FakeSender(settings, listener)
    this.senders.push(sender)
    return sender
  }

  receive(settings: ReceiverSettings, listener: ReceiverListener): ReceiverHandle {
    const receiver = new FakeReceiver(settings, listener)
    this.receivers.push(receiver)
    return receiver
  }

  groups(): Iterable<string> {
    return [...this.senders, ...this.receivers].map(({ settings }) => settings.group)
  }

  close(): Promise<void> {
    return Promise.resolve()
  }
}
