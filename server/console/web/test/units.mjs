// Tests of functions that need neither a browser nor a broker.

import assert from "node:assert/strict";
import { test } from "node:test";

import { build } from "esbuild";

async function load(path) {
  const options = { entryPoints: [path], bundle: true, write: false, format: "esm", jsx: "automatic" };
  const { outputFiles } = await build({ ...options, jsxImportSource: "preact", target: "node26" });
  return import(`data:text/javascript;base64,${Buffer.from(outputFiles[0].text).toString("base64")}`);
}

test("a merge patch has only the differences", async () => {
  const { mergePatch } = await load("src/api/merge-patch.ts");
  const from = { url: "a", list: [1, 2], headers: { kept: { env: "A" }, moved: { env: "B" } }, gone: 1 };
  const to = { url: "a", list: [1], headers: { kept: { env: "A" }, moved: { file: "b" } }, added: false };
  assert.deepEqual(mergePatch(from, to), { gone: null, list: [1], headers: { moved: { env: null, file: "b" } }, added: false });
});

test("a URL that cannot become an instance filter is a fault, and is not ignored", async () => {
  const { faultOf, instanceFilter } = await load("src/instance/filter.ts");
  for (const variable of ["total", "total >= 1,500", "total == 5", "= 5", "total ="]) assert.equal(faultOf({ variable3: variable }), "variable", variable);
  for (const query of [{ minDuration: "1h" }, { elementLate: "true" }, { groupValue: "1" }, { group: "a", groupOthers: "[1" }]) {
    assert.equal(faultOf(query), "link", JSON.stringify(query));
  }
  const variables = [{ name: "a", value: '"x=y!"' }, { name: "b", value: { $neq: "5" } }];
  assert.deepEqual(instanceFilter({ variable: "a = x=y!", variable4: "b!=5", state: "" }), { variables });
});

test("incidents with one cause stand together", async () => {
  const { common, groups } = await load("src/incident/cause.ts");
  const worker = (message) => common(message, true);
  assert.equal(worker("order A-17 failed at 10:42:07Z"), worker("order B-9 failed at 23:01:59Z"));
  assert.equal(worker("no customer 'Ann'"), worker("no customer 'Bob'"));
  assert.equal(worker("service 10.0.3.7:80 is away"), worker("service 10.0.3.19:8080 is away"));
  assert.notEqual(worker("answered 503 for 17"), worker("answered 404 for 17"));
  assert.equal(worker("no answer after 450 ms"), worker("no answer after 2000 ms"));
  assert.notEqual(common("no variable 'a'", false), common("no variable 'b'", false));
  const specific = ["'billingAddress'", "E1234", "can't ship, won't retry"];
  assert.deepEqual(specific.map(worker), specific);
  const incident = { errorType: "JOB_NO_RETRIES", processDefinitionId: "order", elementId: "ship", jobKey: "1" };
  const messages = ["no", "late by 7 min", "late by 12 min"];
  const found = groups(messages.map((errorMessage) => ({ ...incident, errorMessage })));
  assert.deepEqual(found.map((group) => group.incidents.length), [2, 1]);
});

test("messages are merged only if enough of them differ in just a name or one word", async () => {
  const { causeOf, groups } = await load("src/incident/cause.ts");
  const incidents = (messages, jobKey = "1") => messages.map((errorMessage) => ({ errorType: "E", elementId: "a", jobKey, errorMessage }));
  const causes = (...args) => groups(incidents(...args)).map(({ message }) => message);
  const names = ["Ann", "J. R. Smith", "Émile van der Berg"];
  const declined = names.map((name) => `Card declined for ${name} at checkout`);
  assert.deepEqual(causes([...declined, "Card declined for 'x' at checkout"]), ["Card declined for … at checkout"]);
  assert.deepEqual(causes(names.map((name) => `${name} has no credit`)), ["… has no credit"]);
  assert.deepEqual(causes(["ann", "bob", "cy", "dee", "eve"].map((user) => `user ${user} is locked`)), ["user … is locked"]);
  assert.deepEqual(causes(["ann@a.example", "bob@b.example"].map((to) => `cannot write to ${to}`)), ["cannot write to …"]);
  const distinct = [
    declined.slice(0, 2),
    ["refused", "reset", "closed", "aborted"].map((word) => `the connection was ${word}`),
    ["Timeout", "Parse", "Null", "Io", "Auth"].map((kind) => `call failed with ${kind}Exception`),
    ["Timeout", "Forbidden", "Conflict", "Gone", "Locked"],
  ];
  for (const messages of distinct) assert.deepEqual(causes(messages), messages);
  assert.deepEqual(causes(declined, null), declined, "the broker's own messages");
  const [{ id }] = groups(incidents(declined));
  assert.equal(causeOf(incidents([declined[0], "no stock"]), id).incidents.length, 1, "a link outlives the other incidents");
});

test("long integers keep their digits in forms, and values are compared by value", async () => {
  const { forDisplay, isSame, parseExactly } = await load("src/form/data.ts");
  const long = "12345678901234567890";
  assert.deepEqual(forDisplay(parseExactly(`{"a":[${long},7,1.5],"b":"x ${long}"}`)), { a: [long, 7, 1.5], b: `x ${long}` });
  assert.ok(isSame(parseExactly('{"a":1.0,"b":2}'), parseExactly('{"b":2,"a":1}')));
  for (const other of ["12345678901234567891", `"${long}"`]) assert.ok(!isSame(parseExactly(long), parseExactly(other)));
});

const START = Date.parse("2026-12-22T10:00:00.000Z");
/** A step that began and ended so many ms after the start. */
function ran(elementId, began, ended, more = {}) {
  const date = (ms) => (ms === null ? null : new Date(START + ms).toISOString());
  const state = ended === null ? "ACTIVE" : "COMPLETED";
  const own = { elementId, elementInstanceKey: `${elementId}-${began}`, type: "SERVICE_TASK", hasIncident: false, state };
  return { ...own, startDate: date(began), endDate: date(ended), ...more };
}

test("an instance is what it was at each moment", async () => {
  const { countsOf, flowsAt, moments, placeOf, stepsAt } = await load("src/instance/moments.ts");
  const steps = [ran("a", 0, 5), ran("b", 5, 9), ran("b", 6, 8), ran("c", 9, null)];
  const all = moments(steps, [{ creationTime: new Date(START + 20).toISOString(), elementId: "c" }]);
  assert.deepEqual(all.map((moment) => moment.at - START), [0, 5, 6, 8, 9, 20]);
  assert.deepEqual(all[1], { at: START + 5, began: ["b"], ended: ["a"], stopped: [] });
  const then = stepsAt(steps, START + 7);
  assert.deepEqual(then.map((step) => step.state), ["COMPLETED", "ACTIVE", "ACTIVE"]);
  assert.deepEqual(countsOf(then).map((count) => [count.elementId, count.active, count.completed]), [["a", 0, 1], ["b", 2, 0]]);
  const flows = [{ id: "a-b", source: "a", target: "b" }, { id: "b-c", source: "b", target: "c" }];
  assert.deepEqual(flowsAt(then, { flows }), ["a-b"]);
  assert.equal(placeOf(all, START + 7), 2);
  assert.equal(placeOf(all, START - 1), 0);
});

test("the first step that differs is found in whatever order branches ran", async () => {
  const { differentValues, firstDifference } = await load("src/instance/difference.ts");
  const well = [ran("a", 0, 1), ran("left", 1, 4), ran("right", 1, 3), ran("end", 4, 4)];
  const other = [ran("a", 0, 2), ran("right", 2, 5), ran("left", 2, 9), ran("end", 9, 9)];
  assert.deepEqual(firstDifference(well, other), { shared: well, there: undefined });
  const stuck = [well[0], ran("left", 1, null, { hasIncident: true }), well[2]];
  const { shared, here, there } = firstDifference(stuck, other);
  assert.deepEqual([shared.length, here.elementId, there.state], [1, "left", "COMPLETED"]);
  assert.equal(firstDifference(well.slice(0, 3), other).there.elementId, "end");
  const value = (name, value, scopeKey = "1") => ({ name, value, scopeKey, processInstanceKey: "1" });
  const found = differentValues([value("x", "1"), value("y", "2"), value("z", "3", "7")], [value("x", "1"), value("y", "4")]);
  assert.deepEqual(found, [{ name: "y", here: "2", there: "4" }]);
});

test("steps stand below those that they ran in", async () => {
  const { tree } = await load("src/instance/moments.ts");
  const step = (key, scope) => ({ elementInstanceKey: key, elementInstanceScopeKey: scope });
  const lines = tree([step("1", "0"), step("2", "1"), step("3", "0"), step("4", "2")]);
  assert.deepEqual(lines.map((line) => [line.step.elementInstanceKey, line.depth]), [["1", 0], ["2", 1], ["4", 2], ["3", 0]]);
});

test("words for a shell stay single words", async () => {
  const { quoted, tidemill } = await load("src/api/command.ts");
  assert.equal(quoted("order-7"), "order-7");
  assert.equal(quoted(""), "''");
  assert.equal(quoted("it's; rm -rf $HOME"), `'it'\\''s; rm -rf $HOME'`);
  assert.equal(tidemill("create", "a b"), "tidemill create 'a b'");
});

test("long numbers keep their digits", async () => {
  const { fault, tidy } = await load("src/ui/json.tsx");
  assert.equal(tidy('{"a":1}'), '{\n  "a": 1\n}');
  assert.equal(tidy('{"a":12345678901234567890}'), '{"a":12345678901234567890}');
  assert.equal(tidy('{"a":1.0}'), '{"a":1.0}');
  assert.equal(fault('{"a":1}', true), undefined);
  assert.ok(fault("[1]", true) && fault("{", false));
  const { RawJson, toJson } = await load("src/api/index.ts");
  const json = toJson({ variables: { id: new RawJson("12345678901234567890") }, none: undefined });
  assert.equal(json, '{"variables":{"id":12345678901234567890}}');
});

test("a table is read by spreadsheets as it was written", async () => {
  const { cell, csvOf, separatorOf } = await load("src/api/download.ts");
  assert.deepEqual([separatorOf("en-GB"), separatorOf("de-DE")], [",", ";"]);
  assert.equal(cell('says "no"; goes', ";"), '"says ""no""; goes"');
  assert.equal(cell("a,b", ";"), "a,b");
  assert.equal(cell(["x", "y"], ","), '"[""x"",""y""]"');
  assert.deepEqual([null, undefined, 0, false].map((value) => cell(value, ",")), ["", "", "0", "false"]);
  // Text that a spreadsheet would run stays text; numbers stay numbers.
  assert.deepEqual(["=1+1", "@x", "-5", "+49 30"].map((value) => cell(value, ",")), ["'=1+1", "'@x", "-5", "'+49 30"]);
  const digits = ["007", "+49301234", "2251799813685249"];
  assert.deepEqual([...digits, "0", "10"].map((value) => cell(value, ",")), [...digits.map((it) => `'${it}`), "0", "10"]);
  assert.equal(csvOf([{ a: 1, b: "x" }, { a: 2 }], ["a", "b"], ","), "1,x\r\n2,\r\n");
});

test("fields give values of the kind that was there", async () => {
  const { jsonOf, spoken } = await load("src/ui/values.ts");
  const given = (written, kind) => {
    const value = jsonOf(written, kind);
    return value === undefined ? undefined : typeof value === "string" ? JSON.stringify(value) : value.text;
  };
  assert.equal(given("12", "text"), '"12"');
  assert.equal(given("12,5", "number"), "12.5");
  assert.equal(given("12345678901234567890", "number"), "12345678901234567890");
  for (const wrong of ["twelve", "1,500", "-12,345", "1,500.5", "1,500,000", "1e999", ""]) assert.equal(given(wrong, "number"), undefined, wrong);
  assert.deepEqual(["true", "7", "yes"].map((written) => given(written, "free")), ["true", "7", '"yes"']);
  assert.deepEqual(["orderId", "due_date", "IBAN"].map(spoken), ["Order id", "Due date", "IBAN"]);
});

const fieldsOf = (types) => Object.entries(types).map(([key, type]) => ({ path: [key], name: JSON.stringify([key]), label: key, component: { type } }));

test("a row is matched only if it cannot be mistaken for another", async () => {
  const { matchRows } = await load("src/form/changes.ts");
  const fields = fieldsOf({ what: "textfield", price: "number", ok: "checkbox", note: "textarea" });
  const matched = (before, now) => before.map((_, index) => matchRows(fields, before, now).get(index) ?? null);
  const [taxi, bus] = [{ what: "taxi", price: 5 }, { what: "bus", price: 5 }];
  assert.deepEqual(matched([taxi, bus], [bus, {}, taxi]), [2, 0]);
  assert.deepEqual(matched([taxi, bus], [{ ...taxi, price: 6 }, bus]), [0, 1]);
  assert.deepEqual(matched([{ ...taxi, id: 1 }], [{ ...taxi, id: 2 }, { ...bus, id: 1 }]), [1]);
  assert.deepEqual(matched([taxi], [bus]), [null]);
  assert.deepEqual(matched([taxi, taxi], [taxi]), [null, null]);
  assert.deepEqual(matched([{ ...taxi, trip: 1 }], [{ ...taxi, trip: 2 }]), [null]);
  assert.deepEqual(matched([{ price: 1 }], [{ price: 2 }]), [null]);
  assert.deepEqual(matched([taxi], [{ ...taxi, ok: true, note: "fine" }]), [0]);
  assert.deepEqual(matched([{ trip: 1, ok: false }, { price: 1 }], [{ trip: 1, ok: true }, { price: 1, ok: true }]), [0, 1]);
  assert.deepEqual(matched([{ ok: false }], [{ ok: true }]), [null]);
  assert.deepEqual(matched([{ trip: 1, ok: false }, { trip: 1, ok: false }], [{ trip: 1, ok: true }, { trip: 1, ok: false }]), [null, null]);
});

test("an untouched choice is unplaced if a row that may have replaced its own has another value", async () => {
  const { rebase } = await load("src/form/changes.ts");
  const [list] = fieldsOf({ rows: "dynamiclist" });
  list.row = fieldsOf({ price: "number", ok: "checkbox" });
  const unplaced = (before, now) => {
    const input = { [list.name]: { rows: [{ from: before ? 0 : null, input: { '["ok"]': { value: false, isPassive: true } } }] } };
    rebase([list], input, { rows: before }, { rows: now });
    return input[list.name].unplaced.length;
  };
  assert.equal(unplaced([{ price: 1 }], [{ price: 2, ok: true }]), 1);
  assert.equal(unplaced(undefined, [{ ok: true }]), 1, "the default row of a list that a colleague has created");
  assert.equal(unplaced([{ price: 1 }], [{ price: 2, ok: false }]), 0);
  assert.equal(unplaced([{ price: 1 }], []), 0);
  assert.equal(unplaced([{ id: 1 }], [{ id: 2, ok: true }]), 0);
});

test("an answer is lost if it was to be submitted, and the process would get something else", async () => {
  const { lostAnswers, markAnswers } = await load("src/form/answers.ts");
  const fields = fieldsOf({ vote: "radio" });
  const showing = (value, more) => [{ field: { ...fields[0], ...more }, value }];
  const reasons = (entry, before, now, vote) => {
    const input = entry ? { '["vote"]': entry } : {};
    markAnswers(before, input, {});
    return lostAnswers(now ? fields : [], now ?? [], input, { vote }).map(({ reason }) => reason);
  };
  assert.deepEqual(reasons({ value: "no" }, showing("no"), showing("no"), "yes"), []);
  assert.deepEqual(reasons({ value: "no" }, showing("no"), [], "yes"), ["hidden"]);
  assert.deepEqual(reasons({ value: "no" }, showing("no"), [], "no"), []);
  assert.deepEqual(reasons({ value: "no" }, [], [], "yes"), [], "the user had hidden the field");
  assert.deepEqual(reasons(undefined, showing("no"), [], undefined), ["hidden"], "a displayed default value");
  assert.deepEqual(reasons({ value: "no" }, showing("no"), showing(null), "no"), ["notOffered"]);
  assert.deepEqual(reasons({ value: "no" }, showing("no"), showing("yes", { isLocked: true }), "yes"), ["readOnly"]);
  assert.deepEqual(reasons({ value: "no" }, showing("no"), undefined, "yes"), ["hidden"], "another form");
});

test("a form reports the values that its expressions read", async () => {
  // The form library creates an event and an element when it loads.
  Object.assign(globalThis, { KeyboardEvent: Event, document: { createElement: () => ({}) } });
  const [{ layoutOf, shownPaths }, library] = [await load("src/form/schema.ts"), await load("src/libraries/forms.ts")];
  const loaded = { known: { a: { b: 1, "net sum": 2 }, rows: [{ x: 1 }], rate: 2 }, withheld: ["iban"] };
  for (const [component, expected] of [
    [{ text: 'a rate {{a.b}} {{"rows"}} {{iban}} {{absent.x}}' }, ["a/b", "absent/x"]],
    [{ text: "{{#loop rows}}{{x * parent.rate}}{{/loop}}" }, ["rate", "rows"]],
    [{ text: "=sum(rows.x) + this.rate" }, ["rate", "rows"]],
    [{ text: "=a.net sum" }, ["a/net", "a/net sum"]],
    [{ type: "html", content: '=get value(a, "b") + a.b' }, ["a"]],
    [{ type: "select", key: "a.c", valuesKey: "rows", conditional: { hide: "=rate > 1" } }, ["a/c", "rate", "rows"]],
  ]) {
    const layout = layoutOf(library, { schema: JSON.stringify({ components: [{ type: "text", ...component }] }), loaded }, {});
    assert.deepEqual(shownPaths(layout, loaded, new Set(layout.reads.keys())).map((path) => path.join("/")).sort(), expected);
  }
});

test("an export continues after a short page, and fails if a partition is missing", async (context) => {
  const { download } = await load("src/api/download.ts");
  const responses = [{ items: [{ key: 1 }], page: { endCursor: "a" } }, { items: [], page: { missingPartitions: [2] } }];
  context.mock.method(globalThis, "fetch", () => Promise.resolve(Response.json(responses.shift())));
  await assert.rejects(download("incidents", {}, "jsonl", () => undefined), /partition 2/);
});

test("the address of the audit page says what is asked", async () => {
  const { asked } = await load("src/admin/audited.ts");
  const { filter, sort } = asked({ who: "a*n", operation: "CANCEL", result: "FAIL", key: " 7 ", since: "2026-12-22T10:00Z", until: "x" });
  assert.deepEqual(filter, {
    actorId: { $like: "*a\\*n*" },
    operationType: "CANCEL",
    result: "FAIL",
    $or: [{ entityKey: "7" }, { processInstanceKey: "7" }],
    timestamp: { $gte: "2026-12-22T10:00:00.000Z", $lte: undefined },
  });
  assert.deepEqual(sort, [{ field: "timestamp", order: "DESC" }]);
  assert.deepEqual(asked({ key: "ann" }).filter, { $or: [{ entityKey: "ann" }] });
});

test("the expressions of deployed forms give the values of release 0.5", async () => {
  const { FeelExpressionLanguage } = await load("@bpmn-io/form-js-viewer");
  const evaluate = (text) => JSON.parse(JSON.stringify(new FeelExpressionLanguage().evaluate(text, { from: "2027-01-01", to: "2027-01-04" })));
  assert.equal(evaluate('=(date(to) - date(from)) / duration("P1D")'), 3);
  assert.equal(evaluate('=date(from) + duration("P2W")'), "2027-01-15T00:00:00.000Z");
  assert.equal(evaluate('=date(from) < date and time("2027-02-01T08:00:00Z")'), true);
});
