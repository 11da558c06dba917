/** The table of routes as its clients see it: a route's name gives the types of its request and its answer. It has no code to load. */
import type { PathParams } from './route.ts'
import type { ROUTES } from './routes/routes.ts'

type Routes = { [Row in NonNullable<(typeof ROUTES)[number]['types']> as Row['name']]: Row }

/** A method and a path, such as `GET /v1/deliveries/{id}`. */
export type RouteName = keyof Routes

/** The JSON document that a route answers with. */
export type AnswerOf<Name extends RouteName> = Routes[Name]['document']

/** One of the JSON lines that a route answers with. */
export type LineOf<Name extends RouteName> = Routes[Name]['line']

/** The values in a request's path, query and JSON body. Each is required if the route has it, except the query. */
export type InputOf<Name extends RouteName> = Name extends unknown
  ? ([PathParams<Name>] extends [never] ? { readonly path?: never } : { readonly path: Readonly<Record<PathParams<Name>, string>> }) &
      (undefined extends Routes[Name]['body'] ? { readonly body?: never } : { readonly body: Body<Routes[Name]['body']> }) & {
        readonly query?: Query<Routes[Name]['query']>
      }
  : never

/** A body whose optional fields may be undefined, which JSON leaves out. */
type Body<T> = { readonly [Key in keyof T]: T[Key] | (undefined extends T[Key] ? undefined : never) }

/** A query before it is turned into text. Undefined values are left out, and each item of a list repeats its key. */
type Query<T> = { readonly [Key in keyof T]?: QueryValue<T[Key]> | undefined }
type QueryValue<T> = T extends 'true' | 'false' ? boolean : string extends T ? string | number | boolean | readonly string[] : T
