/**
 * Adds the CommonJS build in dist/cjs, from the ES modules that the compiler has put in dist.
 *
 * Neither build can wrap the other: Jest cannot load an ES module by default, and a bundle in the
 * ES format cannot `require` the modules of Node.
 *
 * `tsc` is TypeScript 7, which package.json installs as `@typescript/native`. The name `typescript`
 * is version 6, because this script and TypeDoc use a compiler API that version 7 lacks.
 */

import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import ts from "typescript";

const compilerOptions = { module: ts.ModuleKind.Node16, target: ts.ScriptTarget.ES2025 };
const OWN_URL = 'require("node:url").pathToFileURL(__filename).href';

/** Replaces `import.meta.url`, and refuses what else CommonJS lacks. */
const withoutImportMeta = (context) => (file) => {
  const visit = (node) => {
    if (ts.isPropertyAccessExpression(node) && node.getText(file) === "import.meta.url") {
      return ts.factory.createIdentifier(OWN_URL);
    }
    if (ts.isMetaProperty(node) && node.keywordToken === ts.SyntaxKind.ImportKeyword) {
      throw new Error(`${file.fileName} uses import.meta for more than its url`);
    }
    return ts.visitEachChild(node, visit, context);
  };
  return ts.visitNode(file, visit);
};

rmSync("dist/cjs", { recursive: true, force: true });
for (const name of readdirSync("dist", { recursive: true })) {
  const [source, target] = [`dist/${name}`, `dist/cjs/${name}`];
  mkdirSync(dirname(target), { recursive: true });
  if (name.endsWith(".d.ts")) copyFileSync(source, target);
  if (!name.endsWith(".js")) continue;
  const { outputText } = ts.transpileModule(readFileSync(source, "utf8"), {
    compilerOptions,
    fileName: name.replace(/js$/, "cjs"),
    transformers: { before: [withoutImportMeta] },
  });
  writeFileSync(target, outputText);
}
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
// Both builds have the same declarations, or the compiler would take their classes for different.
for (const entry of ["index", "ai", "testing"]) {
  writeFileSync(`dist/cjs/${entry}.d.mts`, `export * from "./${entry}.js";\n`);
}
