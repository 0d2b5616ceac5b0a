import { expect, test } from "vitest";
import { find, parseYaml, recorded, schema } from "../../../kubernetes/fixtures";
import { manifest } from "./object";

test("the recording contains a running Deployment", () => {
  expect(parseYaml(find("deployments/shop/web").kubectl)).toMatchObject({ status: { readyReplicas: 2n } });
});

const crd = find("apiextensions.k8s.io/");

test("a CRD is shown in the version that is stored, although the API server converts it", () => {
  const shown = parseYaml(manifest(crd.value, { schema, revision: crd.revision, managedFields: true }));
  const { apiVersion, metadata, status } = parseYaml(crd.kubectl);
  expect([apiVersion, shown["apiVersion"]]).toEqual(["apiextensions.k8s.io/v1", "apiextensions.k8s.io/v1beta1"]);
  expect(shown).toEqual({ ...parseYaml(crd.value), metadata, status });
});

const others = recorded.filter((record) => record !== crd).map((record) => [record.key, record] as const);

test.each(others)("%s has the fields that kubectl shows", (_, { value, revision, kubectl }) => {
  const yaml = manifest(value, { schema, revision, managedFields: true });
  expect(yaml).not.toMatch("unknownField");
  if (kubectl) expect(parseYaml(yaml)).toEqual(parseYaml(kubectl));
});
