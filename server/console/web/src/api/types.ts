// The types of responses. `npm run types` generates `schema.d.ts` from the broker's OpenAPI document.

import type { components, paths } from "./schema";

export type Api = components["schemas"];

/** A path as the console writes it: relative to `/v2/` or absolute, with any text for each parameter. */
type Written<P> = P extends `/v2/${infer Rest}` ? Pattern<Rest> : Pattern<P>;
type Pattern<P> = P extends `${infer Start}{${string}}${infer Rest}` ? `${Start}${string}${Pattern<Rest>}` : P;
type WithoutQuery<P> = P extends `${infer Path}?${string}` ? Path : P;
type IsSame<A, B> = [A, B] extends [B, A] ? true : false;
type Route<P> = { [R in keyof paths]: IsSame<Written<R>, WithoutQuery<P>> extends true ? paths[R] : never }[keyof paths];
type Body<Response> = Response extends { content: { "application/json": infer Json } } ? Json : undefined;
type Result<Operation> = Operation extends { responses: infer All } ? Body<All[Exclude<keyof All, "default">]> : never;

/** The response of a route. It is unknown, and so cannot be used, if the broker has no such route. */
export type ResponseOf<Method extends "get" | "post", P> = P extends unknown
  ? [Route<P>] extends [never] ? unknown : Result<Route<P>[Method]>
  : never;

/** An item that a search finds. */
export type ItemOf<What> = ResponseOf<"post", `${What & string}/search`> extends { items: (infer Item)[] } ? Item : unknown;
