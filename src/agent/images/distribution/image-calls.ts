/** Answers the calls of other members about images. */
import type { Calls } from '../../cluster/calls/member-calls.ts'
import type { Images } from './images.ts'
import { IMAGES_CHANGE } from './keeping/image-changes.ts'
import { IMAGES_BRING, IMAGES_LEAVE, IMAGES_STANDING } from './preheat/preheat-messages.ts'
import { IMAGES_FETCH, IMAGES_RELAY } from './registry/relay-messages.ts'
import { IMAGES_ASK, IMAGES_TELL } from './resolving/shared-queries.ts'

export function answerImageCalls(calls: Pick<Calls, 'handle'>, images: () => Promise<Images>): void {
  calls.handle(IMAGES_BRING, async (params, from) => (await images()).reception.offered(params, from))
  calls.handle(IMAGES_LEAVE, async (params, from) => (await images()).reception.cancelled(params, from))
  calls.handle(IMAGES_STANDING, async (params, from) => (await images()).coordination.heard(params, from.name))
  calls.handle(IMAGES_RELAY, async (params) => (await images()).relaying.relay(params))
  calls.handle(IMAGES_FETCH, async (params) => (await images()).relaying.fetch(params))
  calls.handle(IMAGES_CHANGE, async (params, from) => (await images()).changes.obey(params, from.name))
  calls.handle(IMAGES_ASK, async ({ key }, from) => (await images()).shared.asked(key, from))
  calls.handle(IMAGES_TELL, async (params, from) => (await images()).shared.told(params, from))
}
