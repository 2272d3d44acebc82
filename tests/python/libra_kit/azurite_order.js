// Makes Azurite list blobs and prefixes in one order by name, as Azure does. Azurite lists all prefixes first. Hadoop's
// connector removes only duplicates that are neighbours, so it would list each directory twice.
const program = require("fs").realpathSync(process.argv[1]);
const xml = require(require("path").join(program, "../generated/utils/xml.js"));
const stringify = xml.stringifyXML;
const name = (entry) => Buffer.from(entry.match(/<Name>(.*?)<\/Name>/s)[1]);
const sorted = (entries) => entries.match(/<(Blob|BlobPrefix)>.*?<\/\1>/gs).sort((a, b) => name(a).compare(name(b))).join("");
xml.stringifyXML = (...all) => stringify(...all).replace(/(?<=<Blobs>).+(?=<\/Blobs>)/s, sorted);
