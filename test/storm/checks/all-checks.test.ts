/** Each check fires on a history that breaks its promise, and is silent on the nearest one that keeps it. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { EDITED, ROUTER, UPSTREAM, type Download, type Fault, type History, type Inventory, type Order } from '../history.ts'
import { done, failing, fault, fired, OUTBOUND_MEMBERS, partition, PLACE, QUOTA_BYTES, seen, source } from './testing/made-up-history.ts'
import { CHECKS } from './violation.ts'

type Entries = Partial<History>

const proven = new Set<string>()

/** `check` fires on the entries, and no other does. With each of the `remedies` on top of them, nothing fires. */
function fires(check: (typeof CHECKS)[number], title: string, entries: Entries, ...remedies: Entries[]): void {
  proven.add(check)
  test(`${check}: ${title}`, () => {
    assert.deepEqual(fired(entries), [check])
    for (const remedy of remedies) assert.deepEqual(fired({ ...entries, ...remedy }), [], JSON.stringify(remedy))
  })
}

const [v1, v2] = [done('v1', 100, 101), done('v2', 110, 111)]

describe('destinations', () => {
  const orders = [v1, v2]
  const edit = (at: number, path = ''): Entries => ({ edits: [{ at: 1000 * at, place: PLACE, member: 'm', path }] })
  fires(
    'done',
    'a member has the older version at its receipt',
    { orders, sightings: [seen('receipt', 111, 'v1')] },
    { sightings: [seen('receipt', 111, 'v2')] },
  )
  fires(
    'whole',
    'a file is half written',
    { orders, sightings: [seen('meanwhile', 110.5, 'half')] },
    { sightings: [seen('meanwhile', 110.5, 'v1')] },
  )
  fires('whole', 'a file is missing for a moment', { orders, sightings: [seen('meanwhile', 110.5, {})] }, edit(105), {
    sightings: [seen('meanwhile', 100.5, {})],
  })
  fires('done', 'an edit outlasts the next delivery', { orders, sightings: [seen('receipt', 111, EDITED)], ...edit(105) }, edit(110.5))
  const repeated = (id: string): Entries => ({ orders: [v2, done('v2', 110.8, 111, { id })] })
  fires(
    'done',
    'an edit outlasts a second order, unless that repeats the id of the first',
    { ...repeated('other'), sightings: [seen('receipt', 111, EDITED)], ...edit(110.5) },
    repeated(v2.id),
  )
  fires(
    'whole',
    'the edit of another file excuses nothing',
    { orders, sightings: [seen('meanwhile', 112, EDITED)], ...edit(111.5, 'other') },
    edit(111.5),
  )

  const trees = [done('v1', 100, 101, { source: source('v1', ['a', 'b']) }), done('v2', 110, 111, { source: source('v2', ['a', 'b']) })]
  const mix = { a: 'v2', b: 'v1' }
  fires(
    'whole',
    'a release mixes two versions, which only a plain directory may do while it changes',
    { orders: trees, sightings: [seen('meanwhile', 110.5, mix, { isRelease: true })] },
    { sightings: [seen('meanwhile', 110.5, mix)] },
  )

  fires(
    'last',
    'the older of two orders wins',
    { orders, sightings: [seen('end', 200, 'v1')] },
    { orders: [v1, done('v2', 101, 102, { at: 's2', from: 100_200 })] },
  )
  const together = [v1, done('v2', 100, 101, { at: 's2' })]
  const ends = (...versions: string[]): Entries => ({
    sightings: versions.map((one, index) => seen('end', 200, one, { member: ['m', 's1'][index]! })),
  })
  fires(
    'last',
    'after two simultaneous orders, members end with different versions',
    { orders: together, ...ends('v1', 'v2') },
    ends('v1', 'v1'),
    ends('v2', 'v2'),
  )
  const cancelled = failing({ ...v2, cancelledAt: v2.from }, 'cancelled')
  fires(
    'last',
    'a cancelled order is written',
    { orders: [v1, cancelled], ...ends('v2') },
    { orders: [v1, { ...cancelled, doneAfterAll: ['m'] }] },
    { faults: [partition(['s1', 'm'], 110, 115)] },
  )
})

describe('losses', () => {
  const edits = [{ at: 105_000, place: PLACE, member: 'm', path: '', mark: 'edit 1' }]
  fires(
    'loss',
    'an edit is gone, though only an order before it had --delete',
    { orders: [{ ...v1, isDeleting: true }, v2], edits, keptMarks: [] },
    { keptMarks: ['edit 1'] },
    { orders: [v1, { ...v2, isDeleting: true }] },
  )
  const stranger = { ...v2, mistake: 'other-source', receipts: { m: { at: v2.to! } } } as const
  const refused = failing(stranger, 'other-source')
  const partial = { ...stranger, result: refused.result!, receipts: { ...stranger.receipts, s1: refused.receipts['m']! } }
  fires('loss', "a member lets another source remove the first one's files", { orders: [v1, partial] }, { orders: [v1, refused] })
  fires('fails', 'the same source is refused as another', { orders: [v1, failing(v2, 'other-source')] }, { orders: [v1, refused] })
  const release = (isSharing: boolean): Entries => ({ sightings: [seen('receipt', 111, 'v2', isSharing ? { isSharing } : {})] })
  fires('done', 'a release forgets a shared path', { orders: [{ ...v1, isSharing: true }, v2], ...release(false) }, release(true))
})

describe('results', () => {
  const { m: _, ...others } = v1.receipts
  const omitting = { ...v1, receipts: others }
  const stop = { faults: [fault('restart', 'm', 90, 120)] }
  const owing = { ...omitting, result: { owed: ['m'] } }
  fires('done', 'a stopped member is left out', { orders: [omitting], ...stop }, { faults: [fault('absent', 'm', 0, 95)] })
  fires('done', 'a member that is down is left out', { orders: [omitting], faults: [fault('kill', 'm', 90, 120)] })
  fires('done', 'an order that does not stand owes a member', { orders: [owing], ...stop }, { orders: [{ ...owing, isStanding: true }] })
  fires(
    'done',
    'a member is left out long after it has joined',
    { orders: [omitting], faults: [fault('absent', 'm', 0, 55)] },
    { faults: [fault('absent', 'm', 0, 55), partition(['m', 's1'], 52, 99)] },
  )
  fires('done', 'the sender is left out', { orders: [{ ...omitting, at: 'm' }] }, { orders: [{ ...omitting, at: 'm', omitsSender: true }] })
  fires('done', 'a command exits with 0 after a failure', {
    orders: [{ ...failing(v1, 'cancelled'), cancelledAt: 0, result: { error: { code: 'cancelled', message: '' }, exitCode: 0 } }],
  })
  fires('done', 'a delivery is done despite a failed receipt', { orders: [{ ...failing(v1, 'cancelled'), cancelledAt: 0, result: {} }] })
  fires('done', 'a standing order leaves out a member without naming it, after its caller has lost the agent', {
    orders: [{ ...omitting, isStanding: true }],
    faults: [fault('kill', 's1', 100, 101)],
  })
  fires('fresh', 'an order fails after the storm', { orders: [failing({ ...v1, isAfterwards: true }, 'no-space')] })
  const twins = [done('v1', 100, 101, { result: { origin: 's1' } }), done('v1', 100, 101, { at: 's2', result: { origin: 's2' } })]
  fires(
    'once',
    'one id runs at two seeds',
    { orders: twins, faults: [partition(['s1', 'm'], 99, 102)] },
    { faults: [partition(['s1', 's2'], 99, 102)] },
    { orders: [twins[0]!, { ...twins[1]!, result: { origin: 's1' } }] },
  )
})

describe('excuses', () => {
  const failed = (code: string, more: Partial<Order> = {}): Entries => ({ orders: [failing({ ...v1, ...more }, code)] })
  const during = (kind: Fault['kind'], at: string): Entries => ({ faults: [fault(kind, at, 95, 105)] })
  const all = {
    faults: [
      ...(['kill', 'full-disk'] as const).flatMap((kind) => ['s1', 's2', 'm'].map((at) => fault(kind, at, 95, 105))),
      partition(['s1', 'm'], 95, 105),
    ],
  }
  for (const code of ['internal', 'content-damaged', 'bad-request', 'not-a-seed'])
    fires('fails', `no fault excuses ${code}`, { ...failed(code), ...all })
  fires(
    'fails',
    'an outbound member gets over its router and a lost seed, but not over a partition on its way',
    {
      ...failed('member-unreachable'),
      members: OUTBOUND_MEMBERS,
      faults: [fault('forgetting', ROUTER, 95, 105), fault('kill', 's2', 95, 105)],
    },
    { faults: [partition(['s1', 's2'], 95, 105)] },
  )
  fires('fails', 'no fault excuses a time-out', { ...failed('delivery-timeout'), ...all }, failed('delivery-timeout', { isHurried: true }))
  fires(
    'fails',
    'an order ends as cancelled although nobody cancelled it',
    { ...failed('cancelled'), ...during('restart', 's1') },
    failed('cancelled', { cancelledAt: 100_500 }),
  )
  fires(
    'fails',
    'an order is superseded although no newer one exists',
    { orders: [v1, failing(v2, 'delivery-superseded')] },
    { orders: [failing({ ...v1, to: 111_000 }, 'delivery-superseded'), v2] },
  )
  fires(
    'fails',
    'a quota is exceeded although the contents fit in it',
    failed('quota-exceeded'),
    failed('quota-exceeded', { source: { ...v1.source, bytes: QUOTA_BYTES } }),
  )
  fires(
    'fails',
    'the disk of a bystander is full',
    { ...failed('no-space'), ...during('full-disk', 's2') },
    during('full-disk', 'm'),
    during('full-disk', 's1'),
  )
  fires('fails', 'a disk was full before the order', { ...failed('no-space'), faults: [fault('full-disk', 'm', 90, 99)] })
  fires('fails', 'another member is down', { ...failed('member-unreachable'), ...during('kill', 's2') }, during('kill', 'm'), {
    faults: [partition(['m', 's1'], 70, 105)],
  })
  fires('fails', 'a member was down long before', { ...failed('member-unreachable'), faults: [fault('kill', 'm', 50, 55)] })
  fires(
    'fails',
    'an order with a timeout gives up a member that has died',
    { orders: [failing(done('v1', 100, 141, { hasTimeout: true }), 'member-unreachable')], faults: [fault('kill', 'm', 100, 140)] },
    { orders: [failing(done('v1', 100, 141), 'member-unreachable')] },
    { faults: [fault('kill', 'm', 60, 140)] },
    { faults: [partition(['m', 's1'], 100, 140), fault('absent', 's2', 0, 115)] },
  )
  const { acceptedAt: _acceptedAt, ...given } = v1
  const refused = { ...given, receipts: {}, result: { error: { code: 'selector-empty', message: 'selector-empty' } } }
  fires(
    'fails',
    'a node that still reaches one member finds none',
    { orders: [refused], faults: [partition(['m', 's1'], 95, 105)] },
    { faults: [partition(['m', 's1'], 95, 105), fault('kill', 's2', 95, 105)] },
  )
  fires('fails', 'a killed member is reported as having left', { ...failed('member-left'), ...during('kill', 'm') }, during('restart', 'm'))
  fires('fails', 'delivered files vanish by themselves', failed('delivered-files-missing', { isStanding: true }), {
    edits: [{ at: 0, place: PLACE, member: 'm', path: '' }],
  })
  const cleaned = (...places: (string | undefined)[]): Entries => ({
    cleanings: places.map((place) => ({ at: 100_500, member: 'm', place })),
  })
  fires(
    'fails',
    'a member gives up although a cleaner has spoiled only two of its tries',
    { ...failed('dest-not-writable'), ...cleaned(undefined, PLACE, 'other') },
    cleaned(undefined, undefined, PLACE),
  )
  const spoiled = { ...v1.source, spoiled: { from: 100_500, to: 100_600 } }
  fires('fails', 'an intact source is reported as changed', failed('path-changed'), failed('path-changed', { source: spoiled }))
  fires('fails', 'a source that was copied has changed', failed('path-changed', { source: spoiled, isCopied: true }))
  const [copied] = failed('path-changed', { source: spoiled, isCopied: true }).orders!
  const editedBeside = (version: string): Entries => ({
    orders: [copied!, done(version, 100, 101, { id: 'other', place: 'other', at: copied!.at })],
    edits: [{ at: 100_700, place: 'other', member: copied!.at, path: '' }],
  })
  fires('fails', 'a copied source is lost though only a file with other bytes was edited', editedBeside('v2'), editedBeside('v1'))
  const url = source('v1', [''], 'url')
  fires(
    'fails',
    'a server fails without an outage',
    { ...failed('source-failed', { source: url }), ...during('kill', 's2') },
    during('outage', UPSTREAM),
  )

  const get = failing(
    done('v1', 110, 111, { id: 'get', kind: 'get', at: 'm', place: 'copy', source: { ...url, kind: 'id', deliveredBy: 'v1' } }),
    'content-not-found',
  )
  const collected = (...members: string[]): Entries => ({ collections: members.map((member) => ({ member, from: 105_000, to: 105_001 })) })
  fires('fails', 'a content is not found though one member has it', { orders: [v1, get], ...collected('s1') }, collected('s1', 's2'))
  const undo = { ...get, kind: 'undo' as const, place: PLACE }
  fires('fails', 'an undo finds no release though one member has it', { orders: [v1, undo], ...collected('s1') }, collected('s1', 's2'))

  const upload = failing(done('v1', 100, 110, { kind: 'upload', at: 's1' }), 'content-not-found')
  const edits = [{ at: 104_000, place: PLACE, member: 's1', path: '' }]
  fires('fails', 'an upload is collected at its origin while its order is open', { orders: [upload], ...collected('s1', 's2') }, { edits })

  const orders = [{ ...failing(done('v1', 100, 110), 'content-not-found'), to: 115_000 }]
  const [powerCut, brokenDisk] = [fault('power-cut', 's1', 102, 111), fault('broken-disk', 's1', 112, 120)]
  const both = { faults: [powerCut, brokenDisk] }
  fires('fails', 'an origin returns with a sound disk, and a member stays failed', { orders, faults: [powerCut] }, both)
  fires('fails', "a member fails while the origin runs, and the origin's disk breaks only later", { orders, faults: [brokenDisk] }, both)
  fires('fails', "a member's own disk breaks only after its failure", { orders, faults: [powerCut, { ...brokenDisk, at: 'm' }] }, both)
})

describe('standstill', () => {
  const slow = done('v1', 100, 160)
  const steps = (count: number): number[] => Array.from({ length: count }, (_, index) => 130_000 + 30_000 * index)
  fires(
    'hang',
    'an order stands still for a minute, while a slow one may take any time',
    { orders: [slow] },
    { orders: [done('v1', 100, 700, { progress: steps(19) })] },
  )
  fires(
    'hang',
    'the fault of a member that is done explains nothing',
    { orders: [{ ...slow, receipts: { ...slow.receipts, s2: { at: 100_000 } } }], faults: [fault('kill', 's2', 110, 150)] },
    { faults: [fault('kill', 'm', 110, 150)] },
    { faults: [partition(['s1', 'm'], 110, 150)] },
  )
  const waitsForM = { ...slow, receipts: { ...slow.receipts, s2: { at: 100_000 } } }
  for (const delay of [fault('forgetting', ROUTER, 110, 150), fault('kill', 's2', 110, 150)])
    fires(
      'hang',
      `a fault at ${delay.at} holds up only an outbound member`,
      { orders: [waitsForM], faults: [delay] },
      { members: OUTBOUND_MEMBERS },
    )
  fires('hang', 'a short fault explains only its own time and a recovery', { orders: [slow], faults: [fault('freeze', 'm', 130, 131)] })
  fires('hang', 'a member that has not joined explains nothing', { orders: [slow], faults: [fault('absent', 'm', 0, 150)] })
  const { result: _, ...endless } = v1
  fires('hang', 'an order never ends', { orders: [endless] })
  const wait = { check: 'catch-up', subject: PLACE, what: 'm gets v1', parties: [], from: 0, to: 1, isMet: false } as const
  fires('catch-up', 'a member never gets a standing order', { waits: [wait] }, { waits: [{ ...wait, isMet: true }] })
})

describe('downloads', () => {
  const download = (result: NonNullable<Download['result']>, more: Partial<Download> = {}): Entries => ({
    downloads: [
      {
        way: 'mirror',
        subject: 'app',
        member: 'm',
        wanted: 'v2',
        earlier: ['v1'],
        from: 100_000,
        to: 101_000,
        progress: [],
        result,
        ...more,
      },
    ],
  })
  const outage = { faults: [fault('outage', UPSTREAM, 99, 102)] }
  fires('bytes', 'a client gets wrong bytes', { ...download({ hash: 'other' }), ...outage }, download({ hash: 'v2' }))
  fires('bytes', 'the mirror gives an old tag while the registry is up', download({ hash: 'v1' }), outage)
  fires('bytes', 'the cache gives an old file while its upstream is up', download({ hash: 'v1' }, { way: 'cache' }), outage)
  const elsewhere = { faults: [fault('kill', 's1', 99, 102), fault('full-disk', 'm', 99, 102)] }
  fires(
    'fails',
    'a download fails for the fault of another member, or a full disk',
    { ...download({ error: '502' }), ...elsewhere },
    outage,
    { faults: [fault('kill', 'm', 99, 102)] },
  )
  fires(
    'hang',
    'a download stands still',
    download({ hash: 'v2' }, { to: 160_000 }),
    download({ hash: 'v2' }, { to: 160_000, progress: [130_000] }),
  )
})

describe('messages', () => {
  const origin = { topic: 't', publisher: 's1', epoch: 'e' }
  const message = (seq: number, payload = String(seq)) => ({ type: 'message', ...origin, seq, at: 0, payload }) as const
  const published = [message(1), message(2)]
  fires(
    'message',
    'a message is lost',
    { published, heard: [message(2)] },
    { heard: published },
    { heard: [{ type: 'missed', ...origin, from: 1, to: 1, reason: 'gone' }, message(2)] },
  )
  fires(
    'message',
    'a message arrives twice',
    { published, heard: [...published, message(2)] },
    { heard: [...published, { type: 'start' }, message(2)] },
  )
  fires('message', 'a repeated request is published twice', { published, heard: [...published, message(3, '2')] })
})

describe('agents', () => {
  const before = { descriptors: 40, threads: 12 }
  const left = (more: Partial<Inventory>): Entries => ({
    inventories: [{ member: 'm', temporaryFiles: [], store: [], openFiles: [], before, after: before, ...more }],
  })
  fires('crash', 'an agent ends by itself', { crashes: [{ subject: 'm', what: 'it has ended' }] })
  fires('files', 'a temporary folder stays', left({ temporaryFiles: ['files/.polycast-1'] }), left({}))
  fires('store', 'a content stays', left({ store: ['v1'] }))
  fires('descriptors', 'a source stays open', left({ openFiles: ['/sources/v1'] }))
  fires('descriptors', 'sockets pile up', left({ after: { ...before, descriptors: 80 } }), left({ after: { ...before, descriptors: 45 } }))
  fires('threads', 'threads pile up', left({ after: { ...before, threads: 16 } }))
})

describe('bad disks', () => {
  const disk = (kind: Fault['kind'], at: string): Entries => ({ faults: [{ ...fault(kind, at, 99, 160), isOfDestinations: true }] })
  const damage = (member: string, path: string, at: number): Entries => ({ damages: [{ at: 1000 * at, member, path }] })
  const late = done('v1', 100, 161)
  const onlyMLate = { orders: [{ ...late, progress: [101_000], receipts: { ...v1.receipts, m: { at: 161_000 } } }] }
  fires('hang', "one receiver's hung disk holds up the others", { orders: [late], ...disk('hung-disk', 'm') }, onlyMLate)
  fires('hang', 'damage stalls a delivery', { ...onlyMLate, ...damage('m', 'contents/a/data', 100) })
  const refused = { orders: [failing(v1, 'dest-not-writable')] }
  fires('fails', 'the broken disk is that of another member', { ...refused, ...disk('broken-disk', 's2') }, disk('broken-disk', 'm'))
  const unfinished = (kind: Order['kind']): Entries => ({ orders: [failing({ ...v1, kind, at: 'm' }, 'dest-unfinished')] })
  const powerCut = { faults: [fault('power-cut', 'm', 99, 160)] }
  fires('fails', 'an agent reports errors of a disk without power', { ...unfinished('send'), ...powerCut }, unfinished('get'))
  const misused = (message: string): Entries => ({
    orders: [{ ...v1, at: 'm', receipts: {}, result: { error: { code: 'usage', message } } }],
  })
  const unread = misused('--token-file api-token cannot be read: input/output error of the disk (EIO).')
  fires('fails', 'a command cannot read its token though the power is on', unread, powerCut)
  fires('fails', 'a command is refused for its flags during a power cut', { ...misused('--to is missing.'), ...powerCut }, unread)
  fires('fails', 'the disk only hangs', { ...refused, ...disk('hung-disk', 'm') })
  const usage = { descriptors: 1, threads: 1 }
  const inventories = [{ member: 'm', temporaryFiles: ['files/.polycast-1'], store: [], openFiles: [], before: usage, after: usage }]
  fires('files', 'a stage stays though the journal is sound', { inventories, ...damage('m', 'catalog', 99) }, damage('m', 'journal', 99))
  const orders = [done('v1', 100, 101, { source: source('v1', ['a', 'b']) }), done('v2', 110, 111, { source: source('v2', ['a']) })]
  const damagedList = damage('m', 'placed/a', 105)
  const dropped = { orders, sightings: [seen('receipt', 111, { a: 'v2', b: 'v1' })] }
  const vanished = { damages: [{ at: 105_000, member: 'm', path: 'placed/a', isLoss: true }] }
  fires('done', 'a dropped file stays though the member can see that its list is damaged', { ...dropped, ...damagedList }, vanished)
  const rivals = [orders[0]!, done('v2', 100, 111, { source: source('v2', ['a']) })]
  const mixed = { orders: rivals, sightings: [seen('end', 120, { a: 'v2', b: 'v1' })] }
  fires('last', 'a file of a concurrent order stays though the list of files is sound', mixed, vanished)
  fires('done', 'a lost list excuses no old bytes', { orders, sightings: [seen('receipt', 111, { a: 'v1' })], ...vanished })
  const staying = { orders: [orders[0]!, failing(orders[1]!, 'old-files-stay')] }
  fires('fails', 'a member refuses though its list of files is sound', { ...staying, ...damage('m', 'catalog', 105) }, damagedList)
  const damaged = { orders: [failing(v1, 'content-damaged')] }
  const own = damage('m', 'contents/a/data', 100.5)
  fires('fails', 'the damage is that of another member', { ...damaged, ...damage('s1', 'contents/a/data', 100.5) }, own)
  fires('fails', 'an earlier damage has not healed', { ...damaged, ...damage('m', 'contents/a/data', 99) }, own)
  fires('done', 'a bad disk has wrong bytes', {
    orders: [v1],
    sightings: [seen('receipt', 101, 'other')],
    ...own,
    ...disk('broken-disk', 'm'),
  })
})

test('each check has a history that makes it fire', () => {
  assert.deepEqual(proven, new Set(CHECKS))
})
