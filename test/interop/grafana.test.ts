/** A real Prometheus scrapes real agents, and answers every query of the Grafana dashboard and of the alert rules. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { LOG_CODES, type LogCodeRow } from '#src/agent/monitoring/log-code-table.js'
import { digestOf, MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { METRIC_NAMES, metricRow } from '#src/agent/monitoring/metrics.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, MIB, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { askMirror, get } from '../testing/mirror-client.ts'
import { DASHBOARD_FILE, Prometheus, promtool, rules, WITH_PROMETHEUS, type Sample } from '../testing/prometheus.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { cacheOf } from './testing/cache-clients.ts'
import { FileServer } from './testing/file-server.ts'

interface Panel {
  readonly type: string
  readonly title: string
  readonly datasource?: { readonly uid: string }
  readonly targets?: readonly { readonly expr: string; readonly legendFormat?: string }[]
  readonly panels?: readonly Panel[]
}

const dashboard = JSON.parse(readFileSync(DASHBOARD_FILE, 'utf8')) as {
  panels: Panel[]
  templating: { list: { name: string; type: string; query: string; allValue?: string }[] }
}
const panels = dashboard.panels.flatMap((panel) => (panel.type === 'row' ? (panel.panels ?? []) : panel))
const targets = panels.flatMap((panel) => (panel.targets ?? []).map((target) => ({ ...target, panel })))
const expressions = [...targets, ...rules()].map(({ expr }) => expr)

/** The values that Grafana gives the variables. */
const VARIABLES: Readonly<Record<string, string>> = {
  $job: 'polycast',
  $instance: '.*',
  $__rate_interval: '10m',
  $__range: '1h',
  $__range_s: '3600',
}
const filled = (expr: string): string => expr.replaceAll(/\$\w+/g, (name) => VARIABLES[name] ?? assert.fail(`${name} is no variable`))

/** The selectors of an expression that name metrics of agents. The names of recorded series have colons, and are left out. */
function selectorsOf(expr: string): { text: string; name: string; matchers: { label: string; value: string }[] }[] {
  return [...expr.matchAll(/(?<![\w:"*])((?:polycast|process)_\w+|up\b)(?![\w:])(\{[^}]*\})?/g)].map(([text, name = '', inside = '']) => ({
    text,
    name,
    matchers: [...inside.matchAll(/(\w+)[=!~]+"([^"]*)"/g)].map(([, label = '', value = '']) => ({ label, value })),
  }))
}

function labelsOf(name: string): string[] {
  const found = METRIC_NAMES.find((one) => name === (metricRow(one).type === 'histogram' ? `${one}_bucket` : one))
  const row = found && metricRow(found)
  assert.ok(row !== undefined || name === 'up', `there is no metric ${name}`)
  return ['job', 'instance', ...(row?.labels ?? []), ...(row?.type === 'histogram' ? ['le'] : [])]
}

test('all queries name existing metrics, labels and log codes', () => {
  const recorded = rules().flatMap(({ record }) => record ?? [])
  const problems = rules().flatMap(({ labels }) => labels?.['problem'] ?? [])
  for (const expr of expressions) {
    const selectors = selectorsOf(expr)
    for (const { name, matchers } of selectors) {
      for (const { label, value } of matchers) {
        assert.ok(labelsOf(name).includes(label), `${name} has no label ${label}`)
        if (!name.startsWith('polycast_log_') || label === 'job' || label === 'instance') continue
        const known = label === 'code' ? Object.keys(LOG_CODES) : Object.values<LogCodeRow>(LOG_CODES).map(({ level }) => level)
        assert.ok(known.includes(value), `there is no ${label} ${value}`)
      }
    }
    const labels = ['job', 'instance', 'problem', ...selectors.flatMap(({ name }) => labelsOf(name))]
    for (const [, list = ''] of expr.matchAll(/\b(?:by|on) \(([^)]*)\)/g))
      for (const label of list.split(', ')) assert.ok(labels.includes(label), `${label} in ${expr}`)
    for (const name of expr.match(/\w+:\w+:\w+/g) ?? []) assert.ok(recorded.includes(name), name)
    for (const problem of expr.match(/(?<=problem=")[^"]*/g) ?? []) assert.ok(problems.includes(problem), problem)
  }
})

test('the dashboard takes its data source from a variable, and stays small with thousands of nodes', () => {
  const [source, , nodes] = dashboard.templating.list
  assert.deepEqual([source?.name, source?.type], ['datasource', 'datasource'])
  assert.equal(nodes?.allValue, '.*', 'otherwise each query would list all nodes')
  for (const { expr, panel } of targets) {
    assert.equal(panel.datasource?.uid, '${datasource}', panel.title)
    if (expr.includes('by (instance')) assert.ok(panel.type === 'table' && /^(top|bottom)k\(/.test(expr), panel.title)
    for (const { text } of selectorsOf(expr)) assert.match(text, /\{job="\$job", instance=~"\$instance"/, panel.title)
  }
  // These two have a series for each error code on each node, and the manual allows to drop them.
  for (const { text } of expressions.flatMap(selectorsOf))
    assert.doesNotMatch(text, /errors_total|polycast_receipts_total(?!.*result="done")/)
})

test(variation('Prometheus and three agents'), WITH_PROMETHEUS, async (all) => {
  const cluster = await Cluster.open(all)
  const registry = await MockRegistry.start(all)
  const secured = new SecuredCluster(cluster)
  await Promise.all([secured.directory('s', 'seed'), secured.directory('a'), secured.directory('b')])
  const flags = ['--metrics-bind', '127.0.0.1:0', '--mirror-registry', registry.host, '--source-retries', '0']
  const files = await FileServer.start(all)
  flags.push('--cache-bind', '127.0.0.1:0', '--cache', `files=${files.origin}`)
  const agents = await cluster.startAll(['s', 'a', 'b'], (name) => ({ flags: name === 's' ? [...flags, '--seed'] : flags }))
  const [s, a, b] = agents as [Agent, Agent, Agent]
  const addressOf = (agent: Agent): string => String(agent.logged('listening for monitoring')[0]?.['address'])
  const prometheus = await Prometheus.open(all, agents.map(addressOf))
  const layer = sampleBytes('layer', MIB)
  registry.push('team/app', 'v1', [layer])
  const pull = async (agent: Agent): Promise<void> => {
    for (const part of ['manifests/v1', `blobs/${digestOf(layer)}`]) await get(agent, `/v2/team/app/${part}`)
  }
  // A rate needs a sample from before the events.
  await prometheus.scraped(agents.length)

  // At b a directory is in the way of the file.
  await cluster.file('data-b/files/app.bin/mine', Buffer.from('x'))
  await s.send(await cluster.file('app.bin', sampleBytes('app', MIB)), { selector: 'all' })
  await pull(a)
  files.put('/tool.bin', sampleBytes('tool', MIB))
  for (const agent of [a, a]) await (await fetch(`${await cacheOf(agent)}/files/tool.bin`)).arrayBuffer()
  await registry.close()
  await (await askMirror(a, '/v2/team/other/manifests/v1')).arrayBuffer()
  await s.api('POST', '/v1/topics/news', 'hello')
  // The rate of a new series needs two samples.
  await prometheus.scraped(agents.length)
  const time = await prometheus.scraped(agents.length)
  const ask = (query: string): Promise<Sample[]> => prometheus.query(query, time)
  const valueOf = async (query: string): Promise<number> => Number((await ask(query))[0]?.value[1])

  await all.test('promtool accepts the metrics', async () => {
    for (const agent of agents) assert.equal(promtool(['check', 'metrics'], await agent.metrics()), '')
  })

  await all.test('the metrics tell of the failed node, the seed, the certificates and the disks', async () => {
    const [failed, ...others] = await ask('polycast_log_lines_total{level="warn",code="delivery-refused-here"}')
    assert.deepEqual([failed?.metric['instance'], failed?.value[1], others], [addressOf(b), '1', []])
    assert.equal(b.logged('a delivery was refused here')[0]?.['logCode'], 'delivery-refused-here')
    assert.equal(await valueOf('sum(polycast_failed_receipts_total)'), 1)
    assert.equal(await valueOf('sum(polycast_seeds{status="alive"})'), 3)
    assert.equal(await valueOf('round(min(polycast_certificate_expiry_timestamp_seconds - time()) / 86400)'), 30)
    assert.equal(await valueOf('count(0 < polycast_disk_free_bytes <= polycast_disk_size_bytes)'), 3)
  })

  await all.test('each rule is valid, and its selectors find series', async () => {
    for (const { expr } of rules()) {
      await ask(expr)
      // The first test holds the log codes against their table.
      for (const { text } of selectorsOf(expr).filter(({ name }) => !name.startsWith('polycast_log_')))
        assert.notDeepEqual(await ask(text), [], text)
    }
  })

  await all.test('each variable and each panel gets an answer, with the labels of its legend', async () => {
    const silent = targets.find(({ panel }) => panel.title === 'Silent nodes')!
    const answers = async ({ expr, legendFormat = '', panel }: (typeof targets)[number]): Promise<void> => {
      const samples = await ask(filled(expr))
      assert.notDeepEqual(samples, [], `${panel.title}: ${expr}`)
      // Prometheus scrapes without a token here, so it must not learn the names of upstreams.
      for (const label of legendFormat.match(/(?<=\{\{)\w+/g) ?? [])
        assert.equal(label in samples[0]!.metric, label !== 'upstream', `${panel.title}: ${label}`)
    }
    for (const { query } of dashboard.templating.list.filter(({ type }) => type === 'query')) {
      const [, selector = '', label = ''] = /^label_values\((.*), (\w+)\)$/.exec(filled(query)) ?? []
      assert.ok(label in (await ask(selector))[0]!.metric, query)
    }
    for (const target of targets) if (target !== silent) await answers(target)
    await b.end('SIGKILL')
    await until('the table names the silent node', async () => {
      return (await prometheus.query(filled(silent.expr))).some(({ metric }) => metric['instance'] === addressOf(b))
    })
  })
})
