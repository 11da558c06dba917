import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { joinFiles, splitFiles } from './app-archive.ts'
import { installedApp } from '../../shared/installed-app.ts'
import { layFiles } from '../../shared/testing/laid-files.ts'

test("dependencies are found through pnpm's symlinks, and two versions of one package are kept apart", (t) => {
  const needsShared = '{"dependencies":{"shared":"*"},"optionalDependencies":{"absent":"*"}}'
  const folder = layFiles(t, {
    'p/node_modules/polycast/package.json': '{}',
    'p/node_modules/koffi': '-> ../../k/node_modules/koffi',
    'p/node_modules/@smithy/core': '-> ../../../s/node_modules/@smithy/core',
    'k/node_modules/koffi/package.json': needsShared,
    'k/node_modules/koffi/README.md': '',
    'k/node_modules/shared/package.json': '{"version":"1"}',
    's/node_modules/@smithy/core/package.json': needsShared,
    's/node_modules/shared/package.json': '{"version":"2"}',
  })
  const files = splitFiles(joinFiles(installedApp(join(folder, 'p/node_modules/polycast'))))
  assert.deepEqual(Object.fromEntries([...files].map(([name, content]) => [name, content.toString()])), {
    'package.json': '{}',
    'node_modules/koffi/package.json': needsShared,
    'node_modules/@smithy/core/package.json': needsShared,
    'node_modules/shared/package.json': '{"version":"1"}',
    'node_modules/@smithy/core/node_modules/shared/package.json': '{"version":"2"}',
  })
})
