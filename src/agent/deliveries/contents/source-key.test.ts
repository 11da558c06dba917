import assert from 'node:assert/strict'
import test from 'node:test'
import { unsignedUrl } from './source-key.ts'

for (const [url, key] of [
  ['https://b.s3.amazonaws.com/o', 'https://b.s3.amazonaws.com/o'],
  [
    'https://b.s3.amazonaws.com/o?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=A%2F1&X-Amz-Date=2&' +
      'X-Amz-Expires=3&X-Amz-SignedHeaders=host&X-Amz-Security-Token=t&X-Amz-Signature=s',
    'https://b.s3.amazonaws.com/o',
  ],
  [
    'https://b/o?versionId=7&X-Amz-Signature=s&response-content-disposition=attachment%3B%20filename%3Da&x-id=GetObject',
    'https://b/o?response-content-disposition=attachment%3B%20filename%3Da&versionId=7&x-id=GetObject',
  ],
  ['https://b/o?x-id=GetObject&X-Amz-Signature=s&versionId=7', 'https://b/o?versionId=7&x-id=GetObject'],
  ['https://b/o?AWSAccessKeyId=A&Signature=s%2F&Expires=1', 'https://b/o'],
  ['https://cdn/o?size=large&Policy=p&Signature=s&Key-Pair-Id=K', 'https://cdn/o?size=large'],
  ['https://g/o?generation=5&GoogleAccessId=a&Expires=1&Signature=s', 'https://g/o?generation=5'],
  [
    'https://g/o?X-Goog-Algorithm=a&X-Goog-Credential=c&X-Goog-Date=d&X-Goog-Expires=1&X-Goog-SignedHeaders=host&X-Goog-Signature=s',
    'https://g/o',
  ],
  [
    'https://a.blob.core.windows.net/c/o?snapshot=1&sv=2023-11-03&st=1&se=2&sr=b&sp=r&spr=https&skoid=o&sktid=t&rscd=x&sig=s%3D',
    'https://a.blob.core.windows.net/c/o?rscd=x&snapshot=1',
  ],
  // Without the signature these names mean something else.
  ['https://h/o?expires=never&policy=a', 'https://h/o?expires=never&policy=a'],
  ['https://h/o?sv=2&se=1&a', 'https://h/o?sv=2&se=1&a'],
  ['https://h/?', 'https://h/?'],
] as const) {
  test(`${url.slice(0, 60)} stands for ${key}`, () => assert.equal(unsignedUrl(url), key))
}
