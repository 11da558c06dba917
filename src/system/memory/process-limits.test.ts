import assert from 'node:assert/strict'
import { test } from 'node:test'
import { affordable, groupFolders, groupMemoryBytes, spareMemoryBytes, usableCores } from './process-limits.ts'

function coresWith(files: Record<string, string>): number {
  return usableCores((file) => files[file] ?? '', 64)
}

test('buffers shrink with the memory limit, down to an eighth', () => {
  assert.deepEqual(
    [64, 192, 256, 512, 65_536].map((limitMib) => affordable(48, limitMib * 2 ** 20)),
    [6, 8, 16, 48, 48],
  )
})

test('some memory is spare under any limit', () => {
  assert.deepEqual(
    [64, 192, 1024].map((limitMib) => spareMemoryBytes(limitMib * 2 ** 20) / 2 ** 20),
    [8, 64, 896],
  )
})

test('the control group is found with cgroup v1, with v2, and on a machine that has both', () => {
  assert.deepEqual(groupFolders('cpu', '0::/system.slice/polycast.service\n'), [
    '/sys/fs/cgroup/system.slice/polycast.service',
    '/sys/fs/cgroup/system.slice',
    '/sys/fs/cgroup',
  ])
  assert.deepEqual(groupFolders('cpu', '5:cpuset:/other\n4:cpu,cpuacct:/1f\n0::/\n'), ['/sys/fs/cgroup/cpu/1f', '/sys/fs/cgroup/cpu'])
  assert.deepEqual(groupFolders('cpu', ''), [])
})

test('the lowest CPU limit of the group and its ancestors applies, rounded up to whole cores', () => {
  const groups = { '/proc/self/cgroup': '0::/pods/one\n', '/sys/fs/cgroup/pods/one/cpu.max': 'max 100000\n' }
  assert.equal(coresWith(groups), 64)
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/pods/cpu.max': '250000 100000\n' }), 3)
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/cpu.max': '10000 100000\n' }), 1)
})

test('with cgroup v1, the CPU quota applies, and -1 means no limit', () => {
  const groups = { '/proc/self/cgroup': '4:cpu,cpuacct:/docker/1f\n', '/sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n' }
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': '400000\n' }), 4)
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': '-1\n' }), 64)
  assert.equal(coresWith({}), 64)
})

test('with cgroup v2, the lowest hard memory limit of the group and its ancestors applies, and soft limits do not', () => {
  const files: Record<string, string> = {
    '/proc/self/cgroup': '0::/pods/one\n',
    '/sys/fs/cgroup/pods/one/memory.max': 'max\n',
    '/sys/fs/cgroup/pods/one/memory.high': '100\n',
  }
  const limitWith = (more: Record<string, string>): number => groupMemoryBytes((file) => more[file] ?? files[file] ?? '')
  assert.equal(limitWith({}), Infinity)
  assert.equal(limitWith({ '/sys/fs/cgroup/pods/memory.max': '500\n' }), 500)
  assert.equal(limitWith({ '/sys/fs/cgroup/pods/memory.max': '500\n', '/sys/fs/cgroup/pods/one/memory.max': '400\n' }), 400)
})

test('with cgroup v1, the hard memory limit applies, even that of a group which the container cannot see', () => {
  const files: Record<string, string> = {
    '/proc/self/cgroup': '4:memory:/docker/1f\n0::/\n',
    '/sys/fs/cgroup/memory/memory.limit_in_bytes': '900\n',
    '/sys/fs/cgroup/memory/memory.soft_limit_in_bytes': '100\n',
  }
  const limitWith = (more: Record<string, string>): number => groupMemoryBytes((file) => more[file] ?? files[file] ?? '')
  assert.equal(limitWith({}), 900)
  assert.equal(limitWith({ '/sys/fs/cgroup/memory/docker/memory.limit_in_bytes': '700\n' }), 700)
  assert.equal(limitWith({ '/sys/fs/cgroup/memory/memory.stat': 'cache 5\nhierarchical_memory_limit 600\n' }), 600)
})
