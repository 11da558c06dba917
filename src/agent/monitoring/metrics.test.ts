import assert from 'node:assert/strict'
import { test } from 'node:test'
import { METRIC_NAMES as names, Metrics, VALUES, metricRow } from './metrics.ts'
import { newCounters } from '../cluster/serf-rpc/parts.ts'

test('the table keeps the rules of Prometheus: prefixes, help texts, labels, and no buckets for counters', () => {
  const rows = names.map((name) => ({ name, ...metricRow(name) }))
  for (const row of rows) {
    assert.match(row.name, /^(polycast|process)_[a-z_]+$/)

    assert.match(row.help, /^[A-Z].*\.$/, row.name)
    assert.equal(row.buckets !== undefined, row.type === 'histogram', row.name)
    for (const label of row.labels ?? []) assert.match(label, /^[a-z]+$/)
  }
  const stats = rows.flatMap((row) => row.stat ?? [])
  assert.equal(new Set(stats).size, stats.length)
})

test('every metric is in what is served, with its help and type', async () => {
  const metrics = new Metrics('1.2.3')
  const { text, contentType } = await metrics.render()
  for (const name of names) {
    const row = { name, ...metricRow(name) }
    assert.ok(text.includes(`# HELP ${row.name} ${row.help}\n# TYPE ${row.name} ${row.type}\n`), row.name)
  }
  assert.ok(text.includes(`polycast_build_info{version="1.2.3",node="${process.version}"} 1\n`))
  assert.match(text, /^process_resident_memory_bytes [1-9]\d+$/m)
  assert.match(text, /^process_cpu_seconds_total 0?[.\d]+$/m)
  assert.match(contentType, /^text\/plain/)
})

test('counting is seen in what is served, and agents do not share', async () => {
  const [one, other] = [new Metrics('1'), new Metrics('1')]
  one.add('polycast_errors_total', 1, { code: 'no-space' })
  one.set('polycast_members', 3, { status: 'alive' })
  one.add('polycast_delivery_duration_seconds', 0.2)
  const { text } = await one.render()
  assert.match(text, /^polycast_errors_total\{code="no-space"\} 1$/m)
  assert.match(text, /^polycast_members\{status="alive"\} 3$/m)
  assert.match(text, /^polycast_delivery_duration_seconds_bucket\{le="0\.5"\} 1$/m)
  assert.match((await other.render()).text, /^polycast_errors_total\{code="no-space"\} 0$/m)
})

test('without names, the series of destinations and of upstreams are merged', async () => {
  const metrics = new Metrics('1')
  assert.doesNotMatch((await metrics.render(false)).text, /^polycast_release_/m)
  for (const [name, value] of Object.entries({ secret1: 3, secret2: 4 })) {
    metrics.set('polycast_release_machines', value, { dest: name, state: 'lacking' })
    metrics.set('polycast_release_lacking_since_timestamp_seconds', value, { dest: name })
    metrics.add('polycast_cache_requests_total', value, { upstream: name, code: '200' })
    for (const from of ['disk', 'peers']) metrics.add('polycast_cache_bytes_total', value, { upstream: name, from })
  }
  assert.deepEqual((await metrics.render(false)).text.match(/^polycast_(?:release|cache_[br]).*/gm), [
    'polycast_release_machines{state="lacking"} 7',
    'polycast_release_lacking_since_timestamp_seconds 3',
    'polycast_cache_requests_total{code="200"} 7',
    'polycast_cache_bytes_total{from="disk"} 7',
    'polycast_cache_bytes_total{from="peers"} 7',
  ])
  assert.match((await metrics.render()).text, /dest="secret1"/)
})

test('counters by one label have a series for each of its values before anything happens', async () => {
  const { text } = await new Metrics('1').render()
  for (const shown of names) {
    const { type, labels = [], values } = metricRow(shown)
    if (type !== 'counter' || labels.length !== 1) continue
    assert.ok(values !== undefined, `${shown} has no values`)
    for (const value of VALUES[values]) assert.ok(text.includes(`${shown}{${labels[0]}="${value}"} 0\n`), `${shown} ${value}`)
  }
})

test("all that Serf's RPC counts is a metric", () => {
  const counted = names.flatMap((name) => metricRow(name).stat ?? []).filter((stat) => stat.startsWith('rpc.'))
  assert.deepEqual(
    counted.toSorted(),
    Object.keys(newCounters())
      .map((name) => `rpc.${name}`)
      .toSorted(),
  )
})

test('the counters of the data plane are copied at each update', async () => {
  const metrics = new Metrics('1')
  metrics.applyStats({ 'swarm.sentBytes': 10, 'store.bytes': 7, 'unknown.key': 1, 'swarm.badBytes': Number.NaN })
  metrics.applyStats({ 'swarm.sentBytes': 25, 'store.bytes': 5 })
  const { text } = await metrics.render()
  assert.match(text, /^polycast_swarm_sent_bytes_total 25$/m)
  assert.match(text, /^polycast_store_bytes 5$/m)
  assert.match(text, /^polycast_swarm_bad_bytes_total 0$/m)
})
