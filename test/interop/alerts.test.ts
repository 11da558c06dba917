/** promtool checks the alert rules. Each alert has a fault that fires it alone and once, and a near miss that fires nothing. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster } from '../testing/cluster.ts'
import { promtool, RULES_FILE, rules, WITH_PROMETHEUS } from '../testing/prometheus.ts'

/** Each case has one sample a minute for this long. Its clock begins at 0. */
const MINUTES = 22
const FAULT_MINUTE = 3
const AGENTS = 12
const DAY = 86_400
const GIB = 1024 ** 3

/** The value of a series at a minute. Undefined means that the series is gone. */
type Course = number | ((minute: number, agent: number) => number | undefined)
/** The series of each agent, as `name` or `name{labels}`. */
type Series = Readonly<Record<string, Course>>

const ALIVE = 'polycast_members{status="alive"}'
const DEAD = 'polycast_members{status="dead"}'
const SEEDS = 'polycast_seeds{status="alive"}'
const EXPIRY = 'polycast_certificate_expiry_timestamp_seconds'
const DONE = 'polycast_receipts_total{result="done"}'
const FAILED = 'polycast_failed_receipts_total'
const FAILED_DELIVERIES = 'polycast_deliveries_total{result="failed"}'
const HEALTHY: Series = { up: 1, [ALIVE]: AGENTS, [DEAD]: 0 }

/** The first `agents` have `bad` from the fault on, for so many minutes. */
const fault =
  (agents: number, good: number | undefined, bad: number | undefined, minutes = Infinity): Course =>
  (minute, agent) =>
    agent < agents && minute >= FAULT_MINUTE && minute < FAULT_MINUTE + minutes ? bad : good
/** A counter that grows on the first `agents` from the fault on, for so many minutes. */
const growing =
  (agents: number, perMinute: number, minutes = Infinity): Course =>
  (minute, agent) =>
    agent < agents ? perMinute * Math.min(minutes, Math.max(0, minute - FAULT_MINUTE)) : 0
/** The first `agents` log one line at the fault. */
const logged = (agents: number, level: string, code: string): Series => ({
  [`polycast_log_last_line_age_seconds{level="${level}",code="${code}"}`]: (minute, agent) =>
    agent < agents && minute >= FAULT_MINUTE ? 60 * (minute - FAULT_MINUTE) : undefined,
})
/** The first `agents` die. Their series end, and the others see them dead. */
const dying = (agents: number, up: 0 | undefined): Series => {
  const seen =
    (before: number, after: number): Course =>
    (minute, agent) =>
      minute < FAULT_MINUTE ? before : agent < agents ? undefined : after
  return { up: fault(agents, 1, up), [ALIVE]: seen(AGENTS, AGENTS - agents), [DEAD]: seen(0, agents) }
}
/** The first `agents` lose the others, and are lost by them. */
const parted = (agents: number, minutes = Infinity): Series => {
  const alive = (minute: number, agent: number): number =>
    minute < FAULT_MINUTE || minute >= FAULT_MINUTE + minutes ? AGENTS : agent < agents ? agents : AGENTS - agents
  return { [ALIVE]: alive, [DEAD]: (minute, agent) => AGENTS - alive(minute, agent) }
}
const disk = (freeBytes: Course, sizeBytes: number): Series => ({
  polycast_disk_free_bytes: freeBytes,
  polycast_disk_size_bytes: sizeBytes,
})
const held = (reason: string, minutes = Infinity): Series => ({ [`polycast_deliveries_held{reason="${reason}"}`]: fault(2, 0, 1, minutes) })
const pulls = (code: string, minutes = Infinity): Series => ({
  'polycast_mirror_requests_total{kind="blob",code="200"}': growing(AGENTS, 1),
  [`polycast_mirror_requests_total{kind="manifest",code="${code}"}`]: growing(AGENTS, 10, minutes),
})
const registry = (code: string): Series => ({ [`polycast_registry_requests_total{code="${code}"}`]: growing(AGENTS, 10) })
const NO_SEED: Series = { [SEEDS]: fault(AGENTS, 2, 0), 'polycast_seeds{status="left"}': fault(AGENTS, 0, 2) }
const FAILING: Series = { [DONE]: growing(1, 10), [FAILED]: growing(1, 10), [FAILED_DELIVERIES]: growing(1, 1) }

/** For each alert without its prefix: series that fire it, and series that come near. Most faults bring their side effects along. */
const CASES: Readonly<Record<string, readonly [fires: Series, staysQuiet: Series]>> = {
  // A rolling upgrade always has a third of the agents down, but none for long.
  ManyAgentsDown: [
    { ...dying(4, 0), ...NO_SEED, ...FAILING, ...held('no-driver') },
    { up: (minute, agent) => Number(Math.floor(minute / 4) % 3 !== agent % 3) },
  ],
  ClusterSplit: [{ ...parted(6), ...FAILING, polycast_gossip_unreadable_packets_total: growing(AGENTS, 60) }, parted(6, 5)],
  NoSeedAlive: [NO_SEED, { [SEEDS]: 0, 'polycast_seeds{status="dead"}': fault(1, 0, 1) }],
  CertificatesExpiring: [{ [EXPIRY]: 2 * DAY }, { [EXPIRY]: 0 }],
  DeliveriesFailing: [FAILING, { [DONE]: growing(1, 5000), [FAILED]: growing(1, 20) }],
  DeliveryStuck: [held('lapsed'), held('unconfirmed', 5)],
  ImagePullsFailing: [
    { ...pulls('502'), ...registry('none') },
    { ...pulls('502', 2), ...pulls('404') },
  ],
  NotScraped: [{ up: fault(AGENTS, 1, undefined) }, { up: fault(AGENTS, 1, undefined, 5) }],
  // A new target has not answered yet.
  AgentsDown: [dying(1, 0), { up: (minute, agent) => (agent > 0 ? 1 : minute < MINUTES - 5 ? undefined : 0) }],
  MembersDead: [dying(1, undefined), { [DEAD]: fault(1, 0, 3) }],
  AgentsCutOff: [{ ...parted(1), polycast_gossip_health_score: fault(1, 0, 7) }, parted(1, 5)],
  AgentsRestarting: [{ process_start_time_seconds: growing(AGENTS, 60) }, { process_start_time_seconds: growing(AGENTS, 60, 2) }],
  AgentsOverloaded: [{ polycast_gossip_health_score: fault(AGENTS, 0, 2) }, { polycast_gossip_health_score: fault(AGENTS, 0, 7, 5) }],
  GossipUnreadable: [
    { polycast_gossip_unreadable_packets_total: growing(AGENTS, 60) },
    { polycast_gossip_unreadable_packets_total: growing(AGENTS, 60, 3) },
  ],
  CertificatesNotRenewed: [{ [EXPIRY]: 13 * DAY }, { [EXPIRY]: 19 * DAY }],
  // A large disk is not full at 2 %.
  DiskFull: [
    { ...disk(fault(AGENTS, 50 * GIB, 0), 100 * GIB), ...logged(AGENTS, 'error', 'ledger-not-written') },
    disk(20 * GIB, 1000 * GIB),
  ],
  StoreDamaged: [logged(3, 'warn', 'store-damaged'), logged(3, 'warn', 'store-journal-cut')],
  WrongBytes: [logged(3, 'warn', 'peer-sent-wrong-bytes'), logged(3, 'warn', 'peer-dropped')],
  ErrorsLogged: [logged(AGENTS, 'error', 'reload-failed'), logged(AGENTS, 'warn', 'member-dead')],
  DeliveryFailed: [
    { [FAILED_DELIVERIES]: growing(1, 1, 1), [FAILED]: growing(1, 1, 1), [DONE]: 0 },
    { 'polycast_deliveries_total{result="partial"}': growing(1, 1) },
  ],
  DeliveryPaused: [held('failures'), held('operator')],
  RegistryFailing: [registry('429'), registry('401')],
  MessagesMissed: [{ polycast_topic_missed_messages_total: growing(AGENTS, 9, 1) }, { polycast_topic_missed_messages_total: 9 }],
}

/** The series in the notation of promtool. */
function inputOf(series: Series, agents = AGENTS): object[] {
  return Object.entries(series).flatMap(([name, course]) =>
    Array.from({ length: agents }, (_, agent) => {
      const values = Array.from({ length: MINUTES + 1 }, (_one, minute) => (typeof course === 'number' ? course : course(minute, agent)))
      const [metric, labels = '}'] = name.split('{')
      return {
        series: `${metric}{job="polycast",instance="n${agent}",${labels}`,
        values: values.map((value, minute) => value ?? (values[minute - 1] === undefined ? '_' : 'stale')).join(' '),
      }
    }),
  )
}

/** A test that these alerts have fired, once each, and that no other one has at any time. */
function firing(name: string, input: object[], alerts: readonly string[]): object {
  const expr = 'count by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1h]))'
  const samples = alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 }))
  return { name, interval: '1m', input_series: input, promql_expr_test: [{ expr, eval_time: `${MINUTES}m`, exp_samples: samples }] }
}

async function runTests(t: TestContext, tests: readonly object[]): Promise<void> {
  const cluster = await Cluster.open(t)
  const file = await cluster.file('tests.yaml', Buffer.from(JSON.stringify({ rule_files: [RULES_FILE], tests })))
  assert.match(promtool(['test', 'rules', file]), /SUCCESS/)
}

test('each alert has a severity, a section of the manual, and cases here', () => {
  const alerts = rules().filter((rule) => rule.alert !== undefined)
  const page = readFileSync(path.join(import.meta.dirname, '../../../docs/operating/alerts.md'), 'utf8')
  const names = alerts.map(({ alert }) => alert)
  assert.deepEqual(page.match(/(?<=^### ).*/gm), names)
  assert.deepEqual(
    Object.keys(CASES).map((name) => `Polycast${name}`),
    names,
  )
  for (const { alert = '', labels, annotations } of alerts) {
    assert.equal(annotations?.['runbook'], `docs/operating/alerts.md#${alert.toLowerCase()}`)
    assert.equal(labels?.['severity'], page.indexOf(`### ${alert}\n`) < page.indexOf('\n## Warnings') ? 'critical' : 'warning', alert)
  }
})

test('promtool accepts the rules', WITH_PROMETHEUS, () => {
  assert.match(promtool(['check', 'rules', '--lint-fatal', RULES_FILE]), /SUCCESS/)
})

test(variation('each alert fires alone and once for its fault, and stays quiet for a near miss'), WITH_PROMETHEUS, async (t) => {
  await runTests(
    t,
    Object.entries(CASES).flatMap(([name, [fires, staysQuiet]]) => [
      firing(`${name} fires`, inputOf({ ...HEALTHY, ...fires }), [`Polycast${name}`]),
      firing(`${name} stays quiet`, inputOf({ ...HEALTHY, ...staysQuiet }), []),
    ]),
  )
})

test(variation('1,000 agents with one error are one alert, and an alert names its agents'), WITH_PROMETHEUS, async (t) => {
  const named = (alertname: string, series: Series, labels: object, summary: string, nodes: string): object => {
    const annotations = { summary, nodes, runbook: `docs/operating/alerts.md#${alertname.toLowerCase()}` }
    const alert = { exp_labels: { job: 'polycast', severity: 'warning', ...labels }, exp_annotations: annotations }
    const check = { eval_time: `${MINUTES}m`, alertname, exp_alerts: [alert] }
    return { name: alertname, interval: '1m', input_series: inputOf({ ...HEALTHY, ...series }), alert_rule_test: [check] }
  }
  const error = 'reload-failed'
  await runTests(t, [
    firing('1,000 agents', [...inputOf({ up: 1 }), ...inputOf(logged(1000, 'error', error), 1000)], ['PolycastErrorsLogged']),
    named('PolycastAgentsDown', dying(1, 0), { problem: 'down' }, '1 agents of polycast have not answered for 10 minutes.', 'n0 '),
    named(
      'PolycastErrorsLogged',
      logged(2, 'error', error),
      { code: error },
      `2 agents of polycast have logged an error. Run: polycast explain ${error}`,
      'n0 n1 ',
    ),
  ])
})
