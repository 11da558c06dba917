/**
 * The app as one file, and the script by which a host's Node unpacks it. Hosts may have no tar.
 *
 *     archive = gzip(index LF content*)
 *     index   = JSON: [[path, bytes], …]
 */
import { FILE_LIST } from '../../shared/cache-layout.ts'
import type { Files } from '../../shared/installed-app.ts'

/** The archive before its compression. */
export function joinFiles(files: Files): Buffer {
  return Buffer.concat([Buffer.from(`${JSON.stringify([...files].map(([name, { length }]) => [name, length]))}\n`), ...files.values()])
}

export function splitFiles(joined: Buffer): Files {
  let at = joined.indexOf('\n') + 1
  const index = JSON.parse(joined.toString('utf8', 0, at)) as [string, number][]
  return new Map(index.map(([name, bytes]) => [name, joined.subarray(at, (at += bytes))]))
}

/**
 * The script's arguments are the archive, the version's folder and a name for partial files. It replaces only files that differ, because
 * other hosts may be running the same folder. The file list is written last, and marks the version as complete.
 */
export const UNPACKER: string = String.raw`
const fs = require("fs"), path = require("path"), [archive, folder, partial] = process.argv.slice(1)
const put = (name, make) => {
  fs.mkdirSync(path.dirname(path.join(folder, name)), { recursive: true })
  make()
  fs.renameSync(partial, path.join(folder, name))
}
const holds = (file, content) => {
  try { return fs.readFileSync(file).equals(content) } catch { return false }
}
try {
  const joined = require("zlib").gunzipSync(fs.readFileSync(archive))
  let at = joined.indexOf("\n") + 1
  const index = JSON.parse(joined.toString("utf8", 0, at))
  for (const [name, bytes] of index) {
    const content = joined.subarray(at, (at += bytes))
    if (!holds(path.join(folder, name), content)) put(name, () => fs.writeFileSync(partial, content))
  }
  const isBrought = path.dirname(process.execPath) === fs.realpathSync(path.dirname(archive))
  put("node", () => fs.symlinkSync(isBrought ? "../" + path.basename(process.execPath) : process.execPath, partial))
  put("app", () => fs.symlinkSync("../" + path.basename(archive), partial))
  put("${FILE_LIST}", () => fs.writeFileSync(partial, ["node", ...index.map(([name]) => name), ""].join("\n")))
} catch (error) {
  console.log(error.message)
  process.exitCode = 1
}`
