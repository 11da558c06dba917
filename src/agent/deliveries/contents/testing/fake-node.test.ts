import { testDataPlane } from '../../../transfer/data-plane/testing/plane-conformance.ts'
import { temporaryDirectory } from '../../../transfer/store/testing/store-fixture.ts'
import { FakeCluster } from './fake-cluster.ts'

testDataPlane('the fake data plane', async (t) => {
  const directory = temporaryDirectory(t)
  const cluster = new FakeCluster(directory)
  t.after(() => cluster.end())
  const [a, b] = [await cluster.start('a'), await cluster.start('b')]
  for (const node of [a, b]) cluster.announce(node)
  return {
    a,
    b,
    addresses: { a: a.address, b: b.address, nobody: 'nobody.invalid:1' },
    directory,
    serve: (path, bytes, end) => {
      const url = `http://source.invalid${path}`
      if (bytes !== undefined) cluster.source(url, bytes, end)
      return url
    },
  }
})
