/**
 * Gets keys from AWS's credential providers: by a role, SSO, `aws login`, a program, a container's endpoint or instance metadata.
 *
 * It runs in a thread of its own for each request (renewed-keys.ts). The providers read `process.env`, cache files for good and take
 * some MB. All that ends with the thread.
 */
import https from 'node:https'
import { fromHttp, fromIni, fromInstanceMetadata, fromProcess, fromTokenFile } from '@aws-sdk/credential-providers'
import { externalDataInterceptor } from '@smithy/core/config'
import { fail } from '../../../../system/errors.ts'
import { openConnections, type HttpSourceOptions } from '../http-source.ts'
import type { S3Credentials } from './access.ts'

/** The longest wait for an answer of a container's endpoint or of instance metadata, ms. */
const ANSWER_MS = 2000
const MAX_REASON_CHARACTERS = 500
const SILENT = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined }

export class KeyService {
  /** Errors: aws-settings-unusable. */
  async fetch(request: KeyRequest): Promise<S3Credentials> {
    const { origin, paths, settingsText } = request
    // The providers would read UTF-16, quotes and continued lines differently, and so could choose another profile or service.
    for (const path of paths) externalDataInterceptor.interceptFile(path, settingsText)
    try {
      const { accessKeyId, secretAccessKey, sessionToken, expiration } = await providerOf(request)()
      if (![accessKeyId, secretAccessKey].every((key) => typeof key === 'string' && key !== '')) throw new Error('a key is empty')
      const expiresAt = expiration?.getTime() ?? NaN
      return {
        accessKeyId,
        secretAccessKey,
        origin,
        sessionToken: sessionToken || undefined,
        expiresAt: expiresAt > 0 ? expiresAt : undefined,
      }
    } catch (error) {
      throw fail('aws-settings-unusable', { reason: `no keys came from ${origin}: ${reasonOf(error)}` })
    }
  }
}

function providerOf({ provider, profile, region, http }: KeyRequest): ReturnType<typeof fromTokenFile> {
  // STS and SSO are reached like a source: through the proxies, and with the authorities, of this process.
  const requestHandler = { httpsAgent: openConnections(http).connecting(new https.Agent(), 'https:') }
  const clientConfig = { profile, requestHandler }
  // The region is that of STS alone: SSO has one of its own.
  const parentClientConfig = { ...clientConfig, region }
  const init = { profile, clientConfig, parentClientConfig, logger: SILENT, timeout: ANSWER_MS, maxRetries: 1 }
  return { profile: fromIni, program: fromProcess, 'web-identity': fromTokenFile, container: fromHttp, instance: fromInstanceMetadata }[
    provider
  ](init)
}

function reasonOf(error: unknown): string {
  const { message, code } = error as NodeJS.ErrnoException
  // The command of `credential_process` may hold a secret.
  const text = (message || String(code)).replace(/^Command failed: .*/, 'its credential_process failed.')
  return text
    .replaceAll(/[\p{Cc}\s]+/gu, ' ')
    .slice(0, MAX_REASON_CHARACTERS)
    .replace(/[. ]+$/, '')
}

export interface KeyRequest {
  readonly provider: 'profile' | 'program' | 'web-identity' | 'container' | 'instance'
  /** The provider in words, for error messages. */
  readonly origin: string
  readonly profile: string
  readonly region: string
  /** AWS's two files, and the text that stands for both. */
  readonly paths: readonly string[]
  readonly settingsText: string
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly http: Pick<HttpSourceOptions, 'proxies' | 'caFile' | 'connectTimeoutMs'>
  readonly timeoutMs: number
}
