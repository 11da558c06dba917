import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Random } from '../../lib/random.ts'
import { MeshPlan, type MeshNode, type Place } from './mesh-plan.ts'

const ORIGIN = { id: 'origin', address: '10.9.9.1:7', zone: '' }

function place(peer: number, sites: number, zone = ''): Place {
  return { id: `p${peer}`, address: `10.0.${peer % sites}.${1 + (peer % 250)}:7`, zone }
}

function meshOf(places: readonly Place[]): MeshPlan {
  const mesh = new MeshPlan(ORIGIN, new Random('mesh'))
  for (const one of places) mesh.add(one)
  mesh.takeChanged()
  return mesh
}

function neighboursOf(node: MeshNode): Set<MeshNode> {
  return new Set([...node.named, ...node.namedBy])
}

test('after any joins and departures, every peer is connected to one that is fed, and has few neighbours', () => {
  const run = (sites: number, steps: number[]): void => {
    const mesh = meshOf([])
    for (const peer of steps) {
      const known = mesh.nodes.get(`p${peer}`)
      if (known === undefined) mesh.add(place(peer, sites))
      else mesh.remove(known)
      mesh.takeChanged()
    }
    const reached = new Set([...mesh.nodes.values()].filter(({ isFed }) => isFed))
    assert.equal(reached.size, Math.min(48, mesh.nodes.size))
    for (const node of reached) for (const other of neighboursOf(node)) reached.add(other)
    assert.deepEqual(reached, new Set(mesh.nodes.values()))
    for (const node of reached) assert.ok(neighboursOf(node).size <= 40, `${node.id} has ${neighboursOf(node).size}`)
  }
  const steps = fc.array(fc.nat(199), { maxLength: 300, size: 'max' })
  fc.assert(fc.property(fc.integer({ min: 1, max: 30 }), steps, run), { numRuns: 30, seed: 1 })
})

test('only gateways have neighbours at other sites, and they all know each other', () => {
  const nodes = [...meshOf(Array.from({ length: 120 }, (_, peer) => place(peer, 3))).nodes.values()]
  assert.equal(nodes.filter(({ isGateway }) => isGateway).length, 3 * 12)
  for (const node of nodes) {
    assert.equal(
      [...neighboursOf(node)].some(({ site }) => site !== node.site),
      node.isGateway,
    )
    if (node.isGateway) assert.equal([...node.named].filter(({ site, isGateway }) => isGateway && site === node.site).length, 11)
  }
})

test('a site is a zone, or else a subnet', () => {
  const isOneSite = (...[a, b]: (readonly [address: string, zone?: string])[]): boolean => {
    const mesh = meshOf([a!, b!].map(([address, zone = ''], index) => ({ id: `p${index}`, address, zone })))
    return mesh.nodes.get('p0')!.site === mesh.nodes.get('p1')!.site
  }
  assert.ok(isOneSite(['10.0.1.1:7'], ['10.0.1.200:8']))
  assert.ok(!isOneSite(['10.0.1.1:7'], ['10.0.10.1:7']))
  assert.ok(isOneSite(['[fd00:1:2:3::1]:7'], ['[fd00:1:2:3:a:b:c:d]:7']))
  assert.ok(isOneSite(['[fd00:1::1]:7'], ['[fd00:1::2:3]:7']))
  assert.ok(!isOneSite(['[fd00:1:2:3::1]:7'], ['[fd00:1:2:4::1]:7']))
  assert.ok(isOneSite(['10.0.1.1:7', 'a'], ['10.0.2.1:7', 'a']))
  assert.ok(!isOneSite(['10.0.1.1:7', 'a'], ['10.0.1.2:7', 'b']))
})

test('the origin feeds another zone only through its gateways', () => {
  const nodes = [...meshOf(Array.from({ length: 40 }, (_, peer) => place(peer, 1, 'far'))).nodes.values()]
  assert.deepEqual(
    nodes.filter(({ isFed }) => isFed),
    nodes.filter(({ isGateway }) => isGateway),
  )
})
