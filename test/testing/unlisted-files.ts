/** Compares a data directory with the table of its files. */
import { readdirSync, type Dirent } from 'node:fs'
import path from 'node:path'
import { dataFileRow } from '#src/agent/transfer/store/disk/data-files.js'

/** The suffix of a file that is about to replace another. A kill may leave one. */
const TEMPORARY = /\.(?:new|(?:new-)?[0-9a-f]{8,})$/

/** The relative paths of the regular files that have no row. Folders that are listed as a whole are not read. */
export function unlistedFiles(dataDirectory: string, folder: string = ''): string[] {
  return entriesOf(path.join(dataDirectory, folder)).flatMap((entry) => {
    const name = folder + entry.name
    if (entry.isDirectory()) return dataFileRow(`${name}/`) === undefined ? unlistedFiles(dataDirectory, `${name}/`) : []
    return entry.isFile() && dataFileRow(name.replace(TEMPORARY, '')) === undefined ? [name] : []
  })
}

function entriesOf(folder: string): Dirent[] {
  try {
    return readdirSync(folder, { withFileTypes: true })
  } catch {
    return [] // Tests remove data directories, and make them unreadable.
  }
}
