import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import * as fc from 'fast-check'
import { withoutUndefined } from '../../../../core/lib/testing/without-undefined.ts'
import { parseAwsFile } from './aws-file.ts'
import { findAccess } from './find-access.ts'

const CREDENTIALS = `# keys
[default]
aws_access_key_id=DEFAULT
aws_secret_access_key=a/b+c=

[ ci ]  ; of the build
  AWS_Access_Key_Id = "CI"
  aws_secret_access_key : s#1   # rotated
  aws_session_token = t==
[half]
aws_access_key_id = HALF
`
const CONFIG = `[default]
region = eu-west-1
[profile ci]
services = local
s3 =
    addressing_style = virtual
region = eu-north-1
[services local]
s3 =
  endpoint_url = http://store.example:9000
[profile sso]
sso_session = company
note = a value
  over three lines,

  https://example.com/?a=b
`
const VARIABLES = { AWS_ACCESS_KEY_ID: 'ENV', AWS_SECRET_ACCESS_KEY: 'e\r', AWS_SESSION_TOKEN: '' }

async function homeWith(t: TestContext, save: (text: string) => Uint8Array | string = (text) => text): Promise<{ HOME: string }> {
  const HOME = await mkdtemp(join(tmpdir(), 'polycast-test-'))
  t.after(() => rm(HOME, { recursive: true }))
  await mkdir(join(HOME, '.aws'))
  await writeFile(join(HOME, '.aws/credentials'), save(CREDENTIALS))
  await writeFile(join(HOME, '.aws/config'), save(CONFIG))
  return { HOME }
}

test('files give the same however they were saved', async (t) => {
  const windows = (text: string): string => `\ufeff${text.replaceAll('\n', '\r\n')}`
  for (const save of [undefined, windows, (text: string) => Buffer.from(windows(text), 'utf16le')]) {
    const home = await homeWith(t, save)
    assert.deepEqual(withoutUndefined(await findAccess({}, { ...home, AWS_PROFILE: 'ci' })), {
      endpoint: 'http://store.example:9000',
      defaultRegion: 'eu-north-1',
      pathStyle: false,
      credentials: {
        accessKeyId: 'CI',
        secretAccessKey: 's#1',
        sessionToken: 't==',
        origin: `the profile "ci" in ${home.HOME}/.aws/credentials`,
      },
    })
  }
})

test('explicit settings override variables, which override files', async (t) => {
  const home = await homeWith(t)
  const found = async (...given: Parameters<typeof findAccess>): Promise<unknown[]> => {
    const { credentials, region, defaultRegion, endpoint } = await findAccess(given[0], { ...home, ...given[1] })
    return [credentials?.secretAccessKey, region ?? defaultRegion, endpoint]
  }
  const place = { AWS_DEFAULT_REGION: 'old', AWS_REGION: 'new', AWS_ENDPOINT_URL: 'all', AWS_ENDPOINT_URL_S3: 's3' }
  assert.deepEqual(await found({}, {}), ['a/b+c=', 'eu-west-1', undefined])
  assert.deepEqual(await found({}, { ...VARIABLES, ...place, AWS_PROFILE: 'ci' }), ['e', 'new', 's3'])
  assert.deepEqual(await found({ profile: 'ci', region: 'r', endpoint: 'e' }, { ...VARIABLES, ...place }), ['s#1', 'r', 'e'])
  assert.deepEqual(await found({ anonymous: true }, { ...VARIABLES, AWS_PROFILE: 'sso' }), [undefined, undefined, undefined])
  assert.deepEqual(await found({}, { AWS_SHARED_CREDENTIALS_FILE: '~/none' }), [undefined, 'eu-west-1', undefined])
})

test('settings that cannot be used are named, without their secrets', async (t) => {
  const home = await homeWith(t)
  const code = 'aws-settings-unusable'
  await assert.rejects(findAccess({ profile: 'prod' }, home), { code, message: /"prod" is neither in .*credentials nor in .*config/ })
  await assert.rejects(findAccess({ profile: 'half' }, home), { code, message: /the secret key is missing from the profile "half"/ })
  await assert.rejects(findAccess({}, { ...home, AWS_WEB_IDENTITY_TOKEN_FILE: 'x' }), { code, message: /AWS_ROLE_ARN is not/ })
  await assert.rejects(findAccess({}, { ...home, AWS_SECRET_ACCESS_KEY: 'x' }), { code, message: /the access key is missing/ })
  await assert.rejects(findAccess({}, { ...home, AWS_CONFIG_FILE: home.HOME }), { code, message: /cannot be read/ })
  await writeFile(join(home.HOME, '.aws/credentials'), '[default]\naws_secret_access_key = s\n')
  await assert.rejects(findAccess({}, home), { code, message: /the access key is missing from .*credentials/ })
  await writeFile(join(home.HOME, '.aws/credentials'), '[default]\nhunter2\n')
  await assert.rejects(findAccess({}, home), { code, message: /^(?!.*hunter2).*credentials cannot be read: line 2/ })
})

test('a value goes on in lines that are indented further, unless they are settings', () => {
  const section = parseAwsFile('[a]\nx = 1\n  --y=2\n  arn:aws:z\n k = v\ns3 =\n  n = 1\n    2\n  m: 3\n').get('a')!
  assert.deepEqual(Object.fromEntries(section), { x: '1 --y=2 arn:aws:z', k: 'v', 's3.n': '1 2', 's3.m': '3' })
})

test('FIPS and dual stack come from variables or the profile, and give way to an endpoint', async (t) => {
  const home = { ...(await homeWith(t)), AWS_USE_FIPS_ENDPOINT: 'TRUE' }
  await writeFile(join(home.HOME, '.aws/config'), '[default]\nuse_dualstack_endpoint = true\n')
  const anonymous = true
  assert.deepEqual(withoutUndefined(await findAccess({ anonymous }, home)), { fips: true, dualStack: true, anonymous })
  assert.deepEqual(withoutUndefined(await findAccess({ anonymous }, { ...home, AWS_USE_DUALSTACK_ENDPOINT: 'false' })), {
    fips: true,
    anonymous,
  })
  assert.deepEqual(withoutUndefined(await findAccess({ anonymous, endpoint: 'e' }, home)), { endpoint: 'e', anonymous })
})

test('any text is understood, or refused by its line', async () => {
  const unit = fc.constantFrom('[', ']', '=', ':', '\n', ' ', '#', '"', 'a', 's3', '__proto__', '[a]\n')
  const property = fc.property(fc.string({ unit, maxLength: 40 }), (text) => {
    try {
      parseAwsFile(text)
    } catch (error) {
      assert.match((error as Error).message, /^line \d+ is neither/)
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 2000 })
})
