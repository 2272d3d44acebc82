// Makes Azurite list blobs and prefixes in one order by name, as Azure does. Otherwise plain Spark reads each
// partition twice: findings/azurite-spark-reads-partitions-twice.sh.
const program = require("fs").realpathSync(process.argv[1]);
const xml = require(require("path").join(program, "../generated/utils/xml.js"));
const stringify = xml.stringifyXML;
const name = (entry) => Buffer.from(entry.match(/<Name>(.*?)<\/Name>/s)[1]);
const sorted = (entries) => entries.match(/<(Blob|BlobPrefix)>.*?<\/\1>/gs).sort((a, b) => name(a).compare(name(b))).join("");
xml.stringifyXML = (...all) => stringify(...all).replace(/(?<=<Blobs>).+(?=<\/Blobs>)/s, sorted);
