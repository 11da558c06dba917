import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leafParentPlace, parentPlace } from './twin-trees.ts'

test('no place has more than two children, also with one leaf, and the depth is logarithmic', () => {
  for (let count = 1; count <= 130; count++) {
    for (const hasLeaf of [false, true]) {
      const parents = hasLeaf ? [0, 1].map((stripe) => leafParentPlace(0, stripe, count)) : []
      if (hasLeaf && count > 1) assert.notEqual(parents[0], parents[1])
      for (const stripe of [0, 1]) {
        for (let place = 0; place < count; place++) {
          parents.push(parentPlace(place, stripe, count, hasLeaf))
          for (let at = place, depth = 0; at >= 0; at = parentPlace(at, stripe, count, hasLeaf))
            assert.ok(at < count && depth++ <= Math.log2(count) + 1, `place ${place} of ${count}`)
        }
      }
      for (let place = -1; place < count; place++) assert.ok(parents.filter((one) => one === place).length <= 2, `${place} of ${count}`)
    }
  }
})
