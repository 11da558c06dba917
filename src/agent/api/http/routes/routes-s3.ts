/** The route by which a client renews the keys of its `s3://` order. */
import { json, routesOf, DONE } from '../route.ts'
import { done, s3Credentials } from '../schemas/schemas.ts'

const route = routesOf('deliveries')

export const S3_ROUTES = [
  route({
    method: 'PUT',
    path: '/v1/s3-keys/{id}',
    operationId: 'renewS3Keys',
    role: 'deliver',
    summary: 'Give newer keys to an order for an s3:// source',
    description: 'A delivery or get signs with them once the store refuses its first keys. They stay in the memory of this agent.',
    pathParams: { id: "the `renewalId` of the order's keys" },
    body: s3Credentials,
    responses: { 200: json('They are noted.', done) },
    async handle({ parts, path, body }) {
      await parts.s3.renewKeys(path.id, body)
      return DONE
    },
  }),
]
