import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { fastDirectory } from '../testing/store-fixture.ts'
import { Placement } from './placement.ts'
import { readPlacements, savePlacements } from './places-file.ts'

const TOTAL_BYTES = 100_000

function placementOf(count: number): Placement {
  const bytes = TOTAL_BYTES / count
  const stampOf = (index: number) => ({ dev: 0n, ino: BigInt(index), size: BigInt(bytes), mtimeNs: 2n ** 60n + 1n, ctimeNs: 0n })
  const fileOf = (index: number) => ({ path: `/d${index >> 4}/\udce9${index}`, offset: index * bytes, bytes, stamp: stampOf(index) })
  return new Placement(FileList.of(Array.from({ length: count }, (_, index) => fileOf(index))))
}

test('placements of few and of many files are read as they were saved', async (context) => {
  const path = join(fastDirectory(context), 'places')
  const placements = [placementOf(10_000), placementOf(10)]
  await savePlacements(path, placements)
  const columnsOf = (all: readonly Placement[]): unknown => all.map(({ files }) => files.toColumns())
  assert.deepEqual(columnsOf(readPlacements(path, TOTAL_BYTES)), columnsOf(placements))
})
