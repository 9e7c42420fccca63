// registry.mjs URL: checks a schema registry with @confluentinc/schemaregistry, which is loaded from $KAFKA_NODE_DIR.
// Prints PASS or FAIL for each check, then 'N passed, N failed'.
import { createRequire } from 'node:module'
import { deepStrictEqual as equal, rejects } from 'node:assert'
import * as path from 'node:path'

const require = createRequire(path.join(process.env.KAFKA_NODE_DIR, 'x.js'))
const sr = require('@confluentinc/schemaregistry')
const protobuf = require('@bufbuild/protobuf')
const wkt = require('@bufbuild/protobuf/wkt')

// Each call gets an empty cache, so that it reaches the registry.
const client = () => new sr.SchemaRegistryClient({ baseURLs: [process.argv[2]], createAxiosDefaults: { proxy: false } })
const info = (schemaType, schema, references) => ({ schemaType, schema: JSON.stringify(schema), references })
const record = (name, ...fields) => ({ type: 'record', name, fields })
const plain = value => JSON.parse(JSON.stringify(value))

async function roundTrip (format, topic, message, config) {
  const headers = {}
  const bytes = await new sr[`${format}Serializer`](client(), sr.SerdeType.VALUE, config).serialize(topic, message, headers)
  const decoded = await new sr[`${format}Deserializer`](client(), sr.SerdeType.VALUE, {}).deserialize(topic, bytes, headers)
  equal(plain(decoded), plain(message))
  return headers
}

const checks = {
  async 'Avro with a reference, by id and by GUID' () {
    await client().register('js-money', info('AVRO', record('Money', { name: 'cents', type: 'long' })))
    const references = [{ name: 'Money', subject: 'js-money', version: 1 }]
    await client().register('js-avro-value', info('AVRO', record('Order', { name: 'total', type: 'Money' }), references))
    await roundTrip('Avro', 'js-avro', { total: { cents: 5 } }, { useLatestVersion: true })
    const config = { useLatestVersion: true, schemaIdSerializer: sr.HeaderSchemaIdSerializer }
    equal(Object.keys(await roundTrip('Avro', 'js-avro', { total: { cents: 6 } }, config)), ['__value_schema_id'])
  },
  async 'JSON Schema with a reference' () {
    await client().register('js-cents', info('JSON', { type: 'integer' }))
    const references = [{ name: 'cents.json', subject: 'js-cents', version: 1 }]
    await client().register('js-json-value', info('JSON', { type: 'object', properties: { total: { $ref: 'cents.json' } } }, references))
    await roundTrip('Json', 'js-json', { total: 5 }, { useLatestVersion: true, validate: true })
  },
  async 'Protobuf descriptors with a reference and a built-in import' () {
    const file = (name, dependency, field) =>
      ({ name: `js/${name}.proto`, package: 'js', syntax: 'proto3', dependency, messageType: [{ name, field }] })
    const field = (name, number, typeName) => ({ name, jsonName: name, number, label: 1, type: typeName ? 11 : 5, typeName })
    const fields = [field('total', 1, '.js.Money'), field('at', 2, '.google.protobuf.Timestamp')]
    const files = protobuf.createFileRegistry(protobuf.create(wkt.FileDescriptorSetSchema, {
      file: [
        wkt.file_google_protobuf_timestamp.proto,
        file('Money', [], [field('cents', 1)]),
        file('Order', ['js/Money.proto', 'google/protobuf/timestamp.proto'], fields)
      ]
    }))
    const order = protobuf.create(files.getMessage('js.Order'), { total: { cents: 5 } })
    for (const autoRegisterSchemas of [true, false]) {
      await roundTrip('Protobuf', 'js-proto', order, { autoRegisterSchemas, registry: protobuf.createMutableRegistry(files) })
    }
  },
  async 'compatibility, config and deletes' () {
    const subject = 'js-evolving'
    const [first, second] = [info('AVRO', 'int'), info('AVRO', 'string')]
    const id = await client().register(subject, first)
    equal(await client().getId(subject, info('AVRO', { type: 'int' })), id)
    await rejects(client().register(subject, second), { status: 409 })
    await client().updateConfig(subject, { compatibility: 'NONE' })
    equal((await client().getConfig(subject)).compatibilityLevel, 'NONE')
    await client().register(subject, second)
    equal(await client().deleteSubjectVersion(subject, 1), 1)
    equal(await client().deleteSubject(subject), [2])
    equal(await client().deleteSubject(subject, true), [1, 2])
    await rejects(client().getAllVersions(subject), { errorCode: 40401 })
  }
}

let failed = 0
for (const [name, check] of Object.entries(checks)) {
  try {
    await check()
    console.log(`PASS registry-js: ${name}`)
  } catch (error) {
    failed++
    console.log(`FAIL registry-js: ${name} -- ${error.stack}`)
  }
}
console.log(`${Object.keys(checks).length - failed} passed, ${failed} failed`)
process.exitCode = failed ? 1 : 0
