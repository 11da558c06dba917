import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Command } from 'commander'
import { PolycastError } from '../../../system/errors.ts'
import { addOptionFlags, readOptionFlags } from './flags.ts'
import { readConfigText } from './file.ts'
import { formatValue, readValue, Refusal } from './option-kinds.ts'
import { OPTION_NAMES, environmentName, flagName, optionRow } from './options.ts'
import { printConfig } from './print.ts'
import { resolveConfig } from './resolve.ts'
import type { ErrorCode } from '../../../system/error-table.ts'
import type { ConfigSources, HostFacts, ResolvedConfig } from './resolve.ts'

const HOST: HostFacts = {
  hostName: 'build-7',
  isRoot: false,
  homeDirectory: '/home/ann',
  stateDirectory: '/home/ann/.local/state',
  currentDirectory: '/home/ann',
  interfaceAddresses: ['fd00::7', '10.0.0.7'],
}

function resolve(sources: Partial<ConfigSources> & { yaml?: string } = {}): ResolvedConfig {
  const { yaml, ...rest } = sources
  const path = '/etc/polycast/agent.yaml'
  const file = yaml === undefined ? {} : { file: { path, entries: readConfigText(path, yaml) } }
  return resolveConfig({ environment: {}, flags: {}, host: HOST, ...file, ...rest })
}

function refusal(sources: Partial<ConfigSources> & { yaml?: string }, code: ErrorCode, message: RegExp): PolycastError {
  let caught: unknown
  try {
    resolve(sources)
  } catch (error) {
    caught = error
  }
  assert.ok(caught instanceof PolycastError, 'it was not refused')
  assert.equal(caught.code, code)
  assert.match(caught.message, message)
  assert.equal(caught.exitCode, 2)
  return caught
}

test('every option has unique names, a default that passes its own validation, and consistent bounds', () => {
  const rows = OPTION_NAMES.map((name) => optionRow(name))
  for (const names of [rows.map((row) => row.key), rows.map(flagName), rows.map(environmentName)])
    assert.equal(new Set(names).size, names.length)
  for (const row of rows) {
    assert.match(row.key, /^[a-z][a-z\d]*(-[a-z]+)*$/)
    assert.doesNotMatch(row.summary, /\.$/, row.key)
    assert.match(row.doc, /^[^a-z].*\.$|^[a-z]/s, row.key)
    const value = row.default
    if (typeof value === 'object') continue
    // The table holds numbers in their base unit.
    const text = row.kind === 'duration' && value !== 0 ? `${value}ms` : row.kind === 'space' ? formatValue(row, value) : String(value)
    assert.ok(!(readValue(row, { baseDirectory: '/', homeDirectory: '/' }, text) instanceof Refusal), row.key)
  }
})

test('the catalog is embedded or in etcd, and a password in its address is refused without being printed', () => {
  assert.equal(resolve({ flags: { catalog: 'Embedded' } }).config.catalog, 'embedded')
  assert.equal(resolve({ yaml: 'catalog: etcd://e1,e2/a' }).config.catalog, 'etcd://e1,e2/a')
  refusal({ flags: { catalog: 'etcd://me:se/cret@e1' } }, 'config-invalid', /^(?!.*cret).*catalog-user-file/)
  refusal({ flags: { catalog: 'etcd://e1', 'catalog-ca-file': 'ca.pem' } }, 'config-invalid', /write etcds:/)
  refusal({ flags: { catalog: 'etcds://e1', 'catalog-cert-file': 'own.pem' } }, 'config-invalid', /go together/)
})

test('when nothing is configured, the defaults apply, and computed defaults come from the machine', () => {
  const { config, origins } = resolve()
  assert.equal(config.name, 'build-7')
  assert.equal(config.dataDirectory, '/home/ann/.local/state/polycast')
  assert.deepEqual(config.destRoots, ['/home/ann/.local/state/polycast/files'])
  assert.deepEqual([config.bind, config.advertise, config.httpBind], ['127.0.0.1', '127.0.0.1', '127.0.0.1'])
  assert.deepEqual([config.gossipPort, config.swarmPort, config.httpPort], [7946, 7947, 7948])
  assert.deepEqual([config.isSeed, config.isInsecure, config.allowHardLinks], [false, false, true])
  assert.deepEqual(config.join, [])
  assert.deepEqual(config.tags, {})
  assert.ok(Object.values(origins).every((origin) => origin.source === 'default'))
  assert.equal(resolve({ host: { ...HOST, isRoot: true } }).config.dataDirectory, '/var/lib/polycast')
  assert.equal(resolve({ host: { ...HOST, hostName: 'Ann’s laptop' } }).config.name, 'Ann-s-laptop')
})

test('flags override the environment, which overrides the file, which overrides the defaults', () => {
  const yaml = 'name: from-file\ngossip-port: 1001\nswarm-port: 1002\n'
  const environment = { POLYCAST_NAME: 'from-environment', POLYCAST_GOSSIP_PORT: '2001', PATH: '/bin' }
  const { config, origins } = resolve({ yaml, environment, flags: { name: 'from-flag' } })
  assert.deepEqual([config.name, config.gossipPort, config.swarmPort, config.httpPort], ['from-flag', 2001, 1002, 7948])
  assert.deepEqual(
    [origins.name.where, origins.gossipPort.where, origins.swarmPort.where, origins.httpPort.where],
    ['--name', 'POLYCAST_GOSSIP_PORT', '/etc/polycast/agent.yaml:3', 'default'],
  )
})

test('every kind of value can be written in the file, the environment and as a flag', () => {
  const expected = {
    tags: { zone: 'eu', rack: '007' },
    join: ['10.0.0.1', '[fd00::1]:7000'],
    quotaBytes: 10 * 1024 ** 3,
    uploadRateBytesPerSec: 6_250_000,
    partialKeepMs: 86_400_000,
    isInsecure: true,
    logFormat: 'text',
    destRoots: ['/srv/a', '/srv/b'],
  }
  const yaml = `
tags: { zone: eu, rack: 007 }
join: [10.0.0.1, "[fd00::1]:7000"]
quota: 10GiB
upload-rate: 50mbit
partial-keep: 1d
insecure: yes
log-format: text
dest-roots:
  - /srv/a
  - ../../srv/b
`
  const environment = {
    POLYCAST_TAGS: 'zone=eu, rack=007',
    POLYCAST_JOIN: '10.0.0.1,[fd00::1]:7000',
    POLYCAST_QUOTA: '10GiB',
    POLYCAST_UPLOAD_RATE: '50mbit',
    POLYCAST_PARTIAL_KEEP: '24h',
    POLYCAST_INSECURE: '1',
    POLYCAST_LOG_FORMAT: 'text',
    POLYCAST_DEST_ROOTS: '/srv/a,/srv/b',
  }
  const command = new Command()
  addOptionFlags(command)
  const words =
    '--tag zone=eu --tag rack=007 --join 10.0.0.1 [fd00::1]:7000 --quota 10GiB --upload-rate 50mbit --partial-keep 1d --insecure --log-format text --dest-root /srv/a --dest-root ../../srv/b'
  command.parse(words.split(' '), { from: 'user' })
  const flags = readOptionFlags(command)
  for (const { config } of [resolve({ yaml }), resolve({ environment }), resolve({ flags })]) {
    for (const [name, value] of Object.entries(expected)) assert.deepEqual(config[name as keyof typeof expected], value, name)
  }
})

test('flags that were not given are absent, and a --no- flag overrides the file', () => {
  const command = new Command()
  addOptionFlags(command)
  command.parse(['--no-seed'], { from: 'user' })
  const flags = readOptionFlags(command)
  assert.deepEqual(flags, { seed: 'false' })
  assert.equal(resolve({ yaml: 'seed: true', flags }).config.isSeed, false)
})

test('an unknown key is refused with its location and the closest known key', () => {
  assert.match(
    refusal({ yaml: 'name: a\nqouta: 1GiB\n' }, 'config-unknown', /qouta.*\/etc\/polycast\/agent\.yaml:2/).advice,
    /Did you mean quota\?/,
  )
  assert.match(
    refusal({ environment: { POLYCAST_GOSIP_PORT: '1' } }, 'config-unknown', /POLYCAST_GOSIP_PORT/).advice,
    /POLYCAST_GOSSIP_PORT/,
  )
  assert.match(refusal({ flags: { swarmport: '1' } }, 'config-unknown', /--swarmport/).advice, /--swarm-port/)
  assert.match(refusal({ yaml: 'kubernetes: 1' }, 'config-unknown', /kubernetes/).advice, /polycast agent --help/)
  refusal({ yaml: '__proto__: 1' }, 'config-unknown', /__proto__/)
})

test('variables of the CLI and Kubernetes service links are not read as options', () => {
  const environment = {
    POLYCAST_API: 'http://127.0.0.1:1',
    POLYCAST_CONFIG: '/x',
    POLYCAST_PORT: 'tcp://10.0.0.1:7946',
    POLYCAST_PORT_7946_TCP_ADDR: '10.0.0.1',
    POLYCAST_GOSSIP_PORT: 'tcp://10.0.0.2:80',
    POLYCAST_PORT_7946_TCP_PORT: '7946',
    POLYCAST_SERVICE_HOST: '10.0.0.1',
    POLYCAST_SERVICE_PORT: '7946',
    POLYCAST_SERVICE_PORT_GOSSIP: '7946',
  }
  assert.equal(resolve({ environment }).config.gossipPort, 7946)
})

test('a size that is given as a percentage of the disk is parsed and printed as a percentage', () => {
  const { config } = resolve({ yaml: 'quota: 12.5 %\nkeep-free: 2GiB\n' })
  assert.deepEqual([config.quotaBytes, config.keepFreeBytes], [0.125, 2 * 1024 ** 3])
  assert.equal(formatValue(optionRow('quotaBytes'), config.quotaBytes), '12.5%')
  assert.equal(formatValue(optionRow('keepFreeBytes'), config.keepFreeBytes), '2GiB')
})

test('a bad value is refused with the option, the value, the place and what it takes', () => {
  const cases: [string, RegExp][] = [
    ['gossip-port: 70000', /gossip-port cannot be "70000" \(.*:1\): 65535 is the most/],
    ['gossip-port: tcp://10.0.0.1:7946', /takes a port number/],
    ['quota: 10 parsecs', /quota cannot be "10 parsecs".*GiB/],
    ['quota: 1kB', /1MiB is the least, or 0 for none, or a share of the disk as 50%/],
    ['quota: 120%', /0% to 100%/],
    ['quota: 50 %%', /0% to 100%/],
    ['join-retry-max: soon', /such as 30s/],
    ['join-retry-max: 1ms', /100ms is the least/],
    ['seed: maybe', /true or false/],
    ['log-level: loud', /one of fatal, error/],
    ['bind: localhost', /an IP address/],
    ['name: two words', /letters, digits/],
    ['name: ""', /isn't empty/],
    ['name:', /isn't empty/],
    ['name: [a, b]', /single text/],
    ['join: [":7946"]', /HOST or HOST:PORT/],
    ['join: ["host:99999"]', /HOST or HOST:PORT/],
    ['dest-roots: []', /at least one directory/],
    ['dest-roots: [/srv, ~www/files]', /dest-roots cannot be "~www\/files".*this user's home directory.*\.\/~ for a name/],
    ['join: [web1, web2, web 3]', /join cannot be "web 3" /],
    ['bind: 10.0.0.1/24', /the address alone, without the length/],
    ['bind: 10.0.0.1:7946', /its port is an option of its own/],
    ['bind: eth0', /not the name of a host or an interface/],
    ['tags: {name: x}', /selectors use it/],
    ['tags: {"a b": x}', /not a valid tag key/],
    ['tags: {zone: "a,b"}', /not a valid tag value/],
    ['tags: zone', /no equals sign/],
    ['tags: a=1,a=2', /given twice/],
    [`tags: {long: ${'x'.repeat(250)}, longer: ${'y'.repeat(250)}, more: zz}`, /512 is the most/],
    ['gossip-port: 8000\nswarm-port: 8000', /it is the gossip-port already/],
    ['http-port: 7946', /gossip-port or the swarm-port already/],
    ['http-bind: 0.0.0.0\ninsecure: true', /stays on loopback/],
    ['advertise: 0.0.0.0\ninsecure: true', /one address to connect to/],
  ]
  for (const [yaml, message] of cases) refusal({ yaml }, 'config-invalid', message)
})

test('a file with 40,000 tags gets the usual error for too many tags', { timeout: 60_000 }, () => {
  const yaml = `tags:\n${Array.from({ length: 40_000 }, (_, k) => `  k${k}: v`).join('\n')}`
  refusal({ yaml }, 'config-invalid', /all tags together take \d+ bytes, and 512 is the most/)
})

test('a file that is not a map of options is refused with its place', () => {
  for (const [yaml, message] of [
    ['- a', /map of options/],
    ['just text', /map of options/],
    ['name: a\nname: b', /line 2: .*unique/],
    ['name: [a', /line 1/],
    [`name: ${'['.repeat(100_000)}`, /line 1: it is nested too deeply/],
    ['tags: {a: 1, b: 2, a: 3}', /line 1: .*unique.* a is there twice/],
    ['tags: {a: {b: c}}', /line 1: no option takes lists or maps inside of others/],
    ['event-handlers:\n  - /a\n  - user:x=logger "done: ok"', /line 3: .*a colon and a space in it needs quotes/],
    ['name: &n [a]\ntags: {a: *n}', /line 2: no option takes lists/],
    ['? [a]\n: b', /single text/],
  ] as const) {
    refusal({ yaml }, 'config-unreadable', message)
  }
  assert.equal(resolve({ yaml: '' }).config.name, 'build-7')
  assert.equal(resolve({ yaml: '# nothing yet\n' }).config.name, 'build-7')
})

test('a second YAML document is refused, unless it is empty', () => {
  refusal({ yaml: 'name: a\n---\nquota: 1GiB\n' }, 'config-unreadable', /line 3: a second document begins \(---\)/)
  refusal({ yaml: 'name: a\n---\nquota: [\n' }, 'config-unreadable', /line [34]: /)
  for (const yaml of ['---\nname: a\n...\n', '# by hand\n---\n---\nname: a\n', 'name: a\n---\n']) {
    assert.equal(resolve({ yaml }).config.name, 'a', yaml)
  }
})

test('a YAML alias resolves to the value of its anchor', () => {
  const { config } = resolve({ yaml: 'name: &n web\ncluster: *n\ntags: &t { zone: *n }\njoin: [*n]\n' })
  assert.deepEqual([config.cluster, config.tags, config.join], ['web', { zone: 'web' }, ['web']])
  refusal({ yaml: 'name: *missing' }, 'config-unreadable', /line 1: .*missing/)
  refusal({ yaml: `name: &n a\njoin: [${'*n, '.repeat(200)}*n]` }, 'config-unreadable', /line 2: .*alias/)
})

test('null and ~ mean no value, unless they are quoted', () => {
  for (const none of ['null', '~', 'NULL']) {
    refusal({ yaml: `name: ${none}` }, 'config-invalid', /name cannot be "".*isn't empty/)
    assert.equal(resolve({ yaml: `gossip-key-file: ${none}` }).config.encryptKeyFile, '')
  }
  const { config } = resolve({ yaml: `name: "null"\ntags: { a: '~', b: no, c: 0x1f }` })
  assert.deepEqual([config.name, config.tags], ['null', { a: '~', b: 'no', c: '0x1f' }])
})

test('an address beyond loopback needs insecure, for bind and for advertise', () => {
  refusal({ flags: { bind: '0.0.0.0' } }, 'not-loopback', /0\.0\.0\.0 \(option bind, --bind\)/)
  refusal({ flags: { bind: '10.0.0.7' } }, 'not-loopback', /10\.0\.0\.7/)
  refusal({ flags: { advertise: '10.0.0.7' } }, 'not-loopback', /option advertise/)
  const { message, advice } = refusal({ flags: { bind: '0.0.0.0', 'gossip-key-file': '/k' } }, 'not-loopback', /deliveries are neither/)
  assert.doesNotMatch(message, /keys/)
  assert.match(advice, /--insecure.*Gossip keys encrypt only the membership/)
  assert.equal(resolve({ flags: { bind: '127.3.2.1' } }).config.httpBind, '127.3.2.1')
  const open = resolve({ flags: { bind: '0.0.0.0', insecure: 'true' } }).config
  assert.deepEqual([open.advertise, open.httpBind], ['10.0.0.7', '127.0.0.1'])
  assert.equal(resolve({ flags: { bind: '::', insecure: 'true' } }).config.advertise, 'fd00::7')
})

test('in a secured cluster the API may listen anywhere, but the mirror, which needs no token, stays on loopback', () => {
  const host = { ...HOST, isSecured: (directory: string) => directory === '/d' }
  const { config } = resolve({ host, flags: { data: '/d', 'http-bind': '0.0.0.0' } })
  assert.deepEqual([config.httpBind, config.mirror], ['0.0.0.0', '127.0.0.1:5001'])
  refusal({ host, flags: { data: '/e', 'http-bind': '0.0.0.0' } }, 'config-invalid', /until the cluster is secured/)
})

test('play-bind opens nothing that is not named, and is refused if that is nothing', () => {
  const flags = { 'play-bind': '0.0.0.0:7950' }
  assert.deepEqual(resolve({ flags: { ...flags, 'play-topics': ['news/**'] } }).config.playStreams, [])
  refusal({ flags }, 'config-invalid', /would serve nothing/)
})

test('multicast on loopback needs gossip keys or insecure, since every user can listen to it', () => {
  refusal({ yaml: 'multicast: true' }, 'config-invalid', /every user of this machine/)
  assert.ok(resolve({ yaml: 'multicast: true\ngossip-key-file: /keys' }).config.multicast)
})

test('the option seed and the tag role=seed imply each other', () => {
  const bySeed = resolve({ flags: { seed: 'true', tag: ['zone=eu'] } }).config
  assert.deepEqual([bySeed.isSeed, bySeed.tags], [true, { zone: 'eu', role: 'seed' }])
  assert.equal(resolve({ flags: { tag: ['role=seed'] } }).config.isSeed, true)
  const withRole = resolve({ yaml: 'seed: true\ntags: {role: web}' }).config
  assert.deepEqual([withRole.isSeed, withRole.tags], [true, { role: 'web', seed: 'yes' }])
  assert.equal(resolve({ yaml: 'tags: {role: web, seed: "yes"}' }).config.isSeed, true)
})

test('the printed configuration says where each value comes from and can be used as a file', () => {
  const yaml = 'quota: 3GiB\ntags: {zone: eu, rack: "007", odd: "#1"}\n'
  const resolved = resolve({
    yaml,
    environment: { POLYCAST_NAME: 'n1' },
    flags: { join: ['10.0.0.1', '[::1]:7'], insecure: 'true', 'download-rate': '50mbit' },
  })
  const printed = printConfig(resolved)
  assert.match(printed, /^# Node\n/)
  assert.match(printed, /^name: n1 +# POLYCAST_NAME$/m)
  assert.match(printed, /^quota: 3GiB +# \/etc\/polycast\/agent\.yaml:1$/m)
  assert.match(printed, /^join: +# --join\n {2}- 10\.0\.0\.1\n/m)
  assert.match(printed, /^http-port: 7948 +# default$/m)
  for (const name of OPTION_NAMES) assert.match(printed, new RegExp(`^${optionRow(name).key}:`, 'm'))
  assert.deepEqual(resolve({ yaml: printed }).config, resolved.config)
})

test('hooks can be given as flags, lines, a list or a map, and each is validated', () => {
  const hooks = ['restart-app=A=1 /opt/restart, now', 'check=/opt/check']
  assert.deepEqual(resolve({ flags: { hook: hooks } }).config.hooks, hooks)
  assert.deepEqual(resolve({ environment: { POLYCAST_HOOKS: hooks.join('\r\n\r\n') } }).config.hooks, hooks)
  assert.deepEqual(resolve({ yaml: `hook:\n  - ${hooks.join('\n  - ')}\n` }).config.hooks, hooks)
  const resolved = resolve({ yaml: 'hooks:\n  restart-app: A=1 /opt/restart, now\n  check: |\n    cd /opt\n    ./check\n' })
  assert.deepEqual(resolved.config.hooks, [hooks[0], 'check=cd /opt\n./check'])
  assert.deepEqual(resolve({ yaml: printConfig(resolved) }).config, resolved.config)
  refusal({ flags: { hook: ['/opt/a'] } }, 'config-invalid', /a hook is NAME=COMMAND/)
  refusal({ flags: { hook: ['/opt/a --now=1'] } }, 'config-invalid', /a hook is NAME=COMMAND/)
  refusal({ flags: { hook: ['a='] } }, 'config-invalid', /a command is missing/)
  refusal({ flags: { hook: ['a=x', 'a = y'] } }, 'config-invalid', /the hook a is given twice/)
  // An agent that a hook starts has the hook's variables.
  assert.deepEqual(resolve({ environment: { POLYCAST_PATH: '/srv/app', POLYCAST_ACTION: 'deliver' } }).config, resolve({}).config)
})

test('cache upstreams can be given as flags, with commas or as a map, are validated, and are served on loopback', () => {
  const cache = ['pypi=https://index.example', 'debian=http://mirror.example/debian']
  assert.deepEqual(resolve({}).config.cache, [])
  assert.deepEqual(resolve({ flags: { cache } }).config.cache, cache)
  assert.deepEqual(resolve({ environment: { POLYCAST_CACHE: cache.join(', ') } }).config.cache, cache)
  const resolved = resolve({ yaml: 'cache: { pypi: https://index.example, debian: http://mirror.example/debian }\n' })
  assert.deepEqual([resolved.config.cache, resolved.config.cacheBind], [cache, '127.0.0.1:5002'])
  assert.deepEqual(resolve({ yaml: printConfig(resolved) }).config, resolved.config)
  refusal({ flags: { cache: ['https://index.example'] } }, 'config-invalid', /it takes NAME=URL/)
  refusal({ flags: { cache: ['a=index.example'] } }, 'config-invalid', /begins with https:/)
  refusal({ flags: { cache: ['a=http://x', 'A=http://y'] } }, 'config-invalid', /the upstream a is given twice/)
  refusal({ flags: { cache: ['a=https://me:secret@x'] } }, 'config-invalid', /"…@x".*no user or password/)
  assert.deepEqual(resolve({ flags: { cache, 'cache-via-seeds': ['PyPI', '*'] } }).config.cacheViaSeeds, ['pypi', '*'])
  refusal({ flags: { cache, 'cache-via-seeds': ['npm'] } }, 'config-invalid', /no upstream named npm/)
  refusal({ flags: { 'cache-bind': '0.0.0.0:5002' } }, 'config-invalid', /the option insecure allows that/)
})

test('event handlers can be given as flags, a list or lines, and each is validated', () => {
  const handlers = ['member-join,user:deploy=/opt/a, b', '/opt/all']
  assert.deepEqual(resolve({ flags: { 'event-handler': handlers } }).config.eventHandlers, handlers)
  assert.deepEqual(resolve({ environment: { POLYCAST_EVENT_HANDLERS: handlers.join('\n') } }).config.eventHandlers, handlers)
  const resolved = resolve({ yaml: `event-handlers:\n  - ${handlers.join('\n  - ')}\n` })
  assert.deepEqual(resolved.config.eventHandlers, handlers)
  assert.deepEqual(resolve({ yaml: printConfig(resolved) }).config, resolved.config)
  refusal({ flags: { 'event-handler': ['member-joined=/opt/a'] } }, 'config-invalid', /"member-joined" is not a kind of event/)
})

test('a source of higher priority can clear an option that may be empty', () => {
  const yaml = 'gossip-key-file: keys\nserf-rpc: 127.0.0.1:7373\n'
  const given = resolve({ yaml }).config
  assert.deepEqual([given.encryptKeyFile, given.serfRpc], ['/etc/polycast/keys', '127.0.0.1:7373'])
  const emptied = resolve({ yaml, flags: { 'gossip-key-file': '', 'serf-rpc': '' } }).config
  assert.deepEqual([emptied.encryptKeyFile, emptied.serfRpc], ['', ''])
  refusal({ flags: { 'serf-rpc': '7373' } }, 'config-invalid', /it takes HOST:PORT/)
})

test('the variables that are passed to an event handler are not read as options', () => {
  const environment = { POLYCAST_EVENT: 'user', POLYCAST_TAG_ROLE: 'web', POLYCAST_USER_LTIME: '7' }
  assert.deepEqual(resolve({ environment }).config, resolve().config)
  refusal({ environment: { POLYCAST_TAGS_ROLE: 'web' } }, 'config-unknown', /POLYCAST_TAGS_ROLE/)
})

test('the user and password of a proxy are accepted, but never printed or shown in an error', () => {
  const resolved = resolve({ flags: { 'http-proxy': 'http://ann:s3cr3t@proxy.corp:3128', 'no-proxy': '.corp, 10.0.0.0/8' } })
  assert.equal(resolved.config.httpProxy, 'http://ann:s3cr3t@proxy.corp:3128')
  assert.equal(resolved.config.noProxy, '.corp, 10.0.0.0/8')
  assert.match(printConfig(resolved), /^http-proxy: http:\/\/…@proxy\.corp:3128 +# --http-proxy$/m)
  for (const wrong of ['http://ann:s3cr3t@proxy:99999', 'ann:s3cr3t@proxy:99999', 'socks4://ann:s3cr3t@proxy:1080']) {
    refusal({ flags: { 'https-proxy': wrong } }, 'config-invalid', /https-proxy cannot be "[^"]*…@proxy:\d+" /)
  }
})

test('keys and values tolerate other letter case, underscores, non-breaking spaces and ~', () => {
  const { config } = resolve({ yaml: 'Name:\u00A0web1\nDEST_ROOT: ~/www\nlog-level: INFO\ndata: ~/polycast\njoin-retry-max: 90\n' })
  assert.deepEqual([config.name, config.destRoots, config.logLevel], ['web1', ['/home/ann/www'], 'info'])
  assert.deepEqual([config.dataDirectory, config.joinRetryMaxMs], ['/home/ann/polycast', 90_000])
  assert.deepEqual(resolve({ yaml: 'dest-roots:\n\u00A0\u00A0-\u00A0/srv/a\u00A0b' }).config.destRoots, ['/srv/a\u00A0b'])
  refusal({ yaml: 'dest-roots: [/srv]\ndest-root: /opt' }, 'config-unreadable', /line 2: dest-root is there already, at .*:1/)
})

test('a secured node needs no options to listen on the network, and is a seed if it issues certificates', () => {
  const host: HostFacts = { ...HOST, isSecured: () => true, certifiedName: () => 'web7' }
  const { config } = resolve({ host })
  assert.deepEqual([config.bind, config.advertise, config.httpBind, config.name], ['0.0.0.0', '10.0.0.7', '127.0.0.1', 'web7'])
  assert.deepEqual([config.isInsecure, config.isSeed, config.encryptKeyFile.endsWith('/polycast/trust/gossip-keys')], [false, false, true])
  assert.equal(resolve({ host, flags: { advertise: '2001:db8::7' } }).config.bind, '::')
  assert.equal(resolve({ host: { ...host, isIssuing: () => true } }).config.tags['role'], 'seed')
  assert.equal(resolve({ host: { ...host, isIssuing: () => true }, flags: { seed: 'false' } }).config.isSeed, false)
})

test('multicast-use defaults to auto, or to always if the operator asks for multicast or one of its rate controls', () => {
  const useWith = (yaml: string): string => resolve({ yaml: `bind: 10.0.0.7\ninsecure: true\n${yaml}` }).config.multicastUse
  const files = ['', 'multicast: true', 'multicast-mode: scavenger', 'multicast-mode: fixed', 'multicast: true\nmulticast-use: auto']
  assert.deepEqual(files.map(useWith), ['auto', 'always', 'always', 'always', 'auto'])
})

test('by default there is a thread for each core, up to 8, and fewer if their lanes would not fit in memory', () => {
  const threadsWith = (cores: number, mebibytes: number): number =>
    resolve({ host: { ...HOST, cores, memoryBytes: mebibytes * 2 ** 20 } }).config.threads
  assert.deepEqual([threadsWith(2, 4096), threadsWith(64, 704), threadsWith(64, 512), threadsWith(64, 128)], [2, 8, 5, 1])
})
