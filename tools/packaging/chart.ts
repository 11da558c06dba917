/** The Helm chart as an archive. That is a tar.gz of the chart's folder, so building it needs no helm. */
import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileOf, packArchive } from '#src/system/tar/tar-gzip.js'
import { filesBelow } from './file-tree.ts'

/** Packs the chart into the folder `out`, and returns its path. `helm package` would give it the name that the npm package has. */
export async function packChart(root: string, version: string, out: string): Promise<string> {
  const folder = path.join(root, 'deploy/helm/polycast')
  const entries = (await filesBelow(folder)).map(async (name) => fileOf(`polycast/${name}`, await readFile(path.join(folder, name))))
  const file = path.join(out, `polycast-${version}-chart.tgz`)
  await writeFile(file, packArchive(await Promise.all(entries)))
  return file
}
