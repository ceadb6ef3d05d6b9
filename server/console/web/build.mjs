// Builds the console into ../dist. `--check` builds in memory and fails where dist/ has something else.

import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";

import { build } from "esbuild";

const here = import.meta.dirname;
const dist = resolve(here, "../dist");

/** Names hold a hash of the content, so that browsers keep files for good. */
const options = {
  absWorkingDir: here,
  outdir: dist,
  bundle: true,
  splitting: true,
  minify: true,
  format: "esm",
  target: ["chrome120", "firefox121", "safari17.5"],
  jsx: "automatic",
  jsxImportSource: "preact",
  entryNames: "[name]-[hash]",
  chunkNames: "part-[name]-[hash]",
  legalComments: "none",
  metafile: true,
  write: false,
};

/** Large libraries are built apart from the console, so that their files change with their versions alone. */
const LIBRARIES = { forms: "form", diagrams: "diagram", layout: "layout", decisions: "decision" };
/** The libraries of one group share code. The decision viewer is on its own, so that it adds nothing to other pages. */
const GROUPS = [["forms", "diagrams", "layout"], ["decisions"]];
/** form-js needs an older Preact than the console, and draws only the elements that its own version creates. */
const preactOfForms = {
  name: "preact-of-forms",
  setup({ onResolve, resolve }) {
    onResolve({ filter: /^preact$/ }, ({ path, kind, importer }) => {
      if (importer !== join(here, "src/libraries/forms.ts")) return;
      return resolve(path, { kind, resolveDir: join(here, "node_modules/@bpmn-io/form-js-viewer") });
    });
  },
};
const libraries = await Promise.all(
  GROUPS.map((names) => {
    const entryPoints = names.map((name) => ({ in: `src/libraries/${name}.ts`, out: LIBRARIES[name] }));
    return build({ ...options, entryPoints, plugins: [preactOfForms] });
  }),
);
const libraryFiles = libraries.flatMap(({ outputFiles }) => outputFiles);

function fileOf(library) {
  const isIt = ({ path }) => relative(dist, path).startsWith(`${LIBRARIES[library]}-`);
  return relative(dist, libraryFiles.find(isIt).path);
}

const own = await build({
  ...options,
  entryPoints: [
    { in: "src/main.tsx", out: "main" },
    { in: "src/style.css", out: "main" },
    // Loaded with the first diagram, form or decision.
    { in: "src/diagram/diagram.css", out: "diagram" },
    { in: "src/form/form.css", out: "form" },
    { in: "src/decision/decision.css", out: "decision" },
  ],
  plugins: [
    {
      name: "libraries",
      setup({ onResolve }) {
        onResolve({ filter: /^\.\.\/libraries\// }, ({ path }) => {
          return { path: `./${fileOf(path.split("/").at(-1))}`, external: true };
        });
      },
    },
  ],
});
const outputFiles = [...own.outputFiles, ...libraryFiles];
const inputs = [own, ...libraries].flatMap(({ metafile }) => Object.keys(metafile.inputs));

/** The licences of all packages that are in the output. */
function licences() {
  const packages = new Set();
  for (const input of inputs) {
    const found = /^(?:.*\/)?node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(input);
    if (found) packages.add(found[0]);
  }
  const texts = [...packages].sort().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(here, folder, "package.json"), "utf8"));
    const file = readdirSync(join(here, folder)).find((file) => /^licen[cs]e/i.test(file));
    const text = file ? readFileSync(join(here, folder, file), "utf8").trim() : `Licence: ${license}`;
    return `${name} ${version}\n\n${text}\n`;
  });
  return texts.join(`\n${"-".repeat(80)}\n\n`);
}

const files = new Map(outputFiles.map((file) => [relative(dist, file.path), Buffer.from(file.contents)]));
const licenceText = Buffer.from(licences());
const licenceName = `licences-${createHash("sha256").update(licenceText).digest("hex").slice(0, 8)}.txt`;
files.set(licenceName, licenceText);

const named = (name, ending) => [...files.keys()].find((file) => file.startsWith(`${name}-`) && file.endsWith(ending));

/** What the program imports before it runs: browsers load it at the same time. */
function imported(name, found = new Set()) {
  const output = Object.entries(own.metafile.outputs).find(([path]) => path.endsWith(`/${name}`))[1];
  for (const { path, kind } of output.imports) {
    const file = path.split("/").at(-1);
    if (kind !== "import-statement" || found.has(file)) continue;
    found.add(file);
    imported(file, found);
  }
  return found;
}

const main = named("main", ".js");
const preloads = [...imported(main)].sort().map((file) => `    <link rel="modulepreload" href="console/${file}">\n`);
const page = readFileSync(join(here, "src/index.html"), "utf8")
  .replace("main.css", named("main", ".css"))
  .replace("diagram.css", named("diagram", ".css"))
  .replace("form.css", named("form", ".css"))
  .replace("decision.css", named("decision", ".css"))
  .replace('    <script type="module"', `${preloads.join("")}    <script type="module"`)
  .replace("main.js", main)
  .replace("licences.txt", licenceName);
files.set("index.html", Buffer.from(page));

if (process.argv.includes("--check")) {
  const kept = existsSync(dist) ? readdirSync(dist) : [];
  const isSame = (name) => kept.includes(name) && readFileSync(join(dist, name)).equals(files.get(name));
  const wrong = [...[...files.keys()].filter((name) => !isSame(name)), ...kept.filter((name) => !files.has(name))];
  if (wrong.length > 0) {
    console.error(`server/console/dist does not belong to its source: run "npm run build" (${wrong.join(", ")})`);
    process.exit(1);
  }
} else {
  rmSync(dist, { recursive: true, force: true });
  mkdirSync(dist);
  for (const [name, content] of files) writeFileSync(join(dist, name), content);
}
