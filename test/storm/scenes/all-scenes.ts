import { large, race, releaseAndUndo, series, shared, twins, unlucky } from './deliveries.ts'
import { cached, pulls } from './downloads.ts'
import { gets } from './gets.ts'
import { standing, watch } from './lasting-orders.ts'
import { sourceDown, stranger, unfinished, usedId } from './mistaken-orders.ts'
import type { Scene } from './scene.ts'
import { MISHAPS } from './send.ts'
import { uploads } from './uploads.ts'
import { windows } from './windows.ts'

/** The scenes by their names, as `--only` takes them. */
export const SCENES: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  series,
  shared,
  race,
  twins: (scene) => twins(scene),
  undo: releaseAndUndo,
  nfs: (scene) => series(scene, true),
  'nfs-undo': (scene) => releaseAndUndo(scene, true),
  large,
  ...Object.fromEntries(MISHAPS.map((mishap) => [mishap, (scene: Scene) => unlucky(scene, mishap)])),
  stranger,
  'used-id': usedId,
  'source-down': sourceDown,
  unfinished,
  get: gets,
  away: (scene) => standing(scene, 'away'),
  newcomer: (scene) => standing(scene, 'new'),
  watch,
  window: windows,
  upload: uploads,
  mirror: (scene) => pulls(scene),
  cache: (scene) => cached(scene, 'web'),
  hub: (scene) => cached(scene, 'hub'),
}

/** A storm plays these only once: there is one newcomer, and a large content leaves little of the CPU to the other scenes. */
export const SINGLE_SCENES: readonly string[] = ['newcomer', 'large']

/** Most bugs have been found where orders interact, so the deck holds these scenes twice. */
export const DOUBLE_SCENES: readonly string[] = ['series', 'shared', 'race', 'undo']
