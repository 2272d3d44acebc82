"""Bob has no CODE. He uses each algorithm of `pyspark.ml` on a table with a row filter and a mask."""

import os
import tempfile

from libra_kit import DENIED, equal, fails, run_cases
from libra_kit.users import remote, rest
from pyspark.ml import Estimator, Pipeline, PipelineModel, classification, clustering, evaluation, feature, fpm, regression, stat
from pyspark.ml.functions import array_to_vector, vector_to_array
from pyspark.ml.linalg import Vectors
from pyspark.ml.recommendation import ALS
from pyspark.ml.tuning import CrossValidator, CrossValidatorModel
from pyspark.sql import SparkSession

DIRECTORY = tempfile.TemporaryDirectory()
OWN, OTHER = f"{DIRECTORY.name}/bob", f"{DIRECTORY.name}/alice"
VISIBLE = 12

admin = rest("admin")
admin("CREATE SCHEMA lab")
admin("CREATE TABLE lab.people USING parquet AS SELECT id, 'name' || id name, 'SECRET' ssn FROM range(0, 20, 1, 1)")
admin(f"CREATE POLICY few ON TABLE lab.people ROW FILTER (id < {VISIBLE})")
admin("CREATE POLICY stars ON TABLE lab.people COLUMN MASK ssn USING ('***')")
admin("GRANT SELECT ON lab.people TO bob")
admin(f"GRANT PATH ON '{OWN}' TO bob")

# ML uses the active session.
spark = SparkSession.builder.remote(remote("bob")).config("spark.sql.shuffle.partitions", 1).getOrCreate()
people = spark.sql(
    "SELECT *, double(id % 2) label, id + 1D x, 1D censor, array(name, ssn) items, array(id + 1D, id % 3) numbers FROM lab.people"
).withColumn("features", array_to_vector("numbers"))

VECTOR, WORDS, NUMBER, TEXT = ({"inputCol": it, "outputCol": "out"} for it in ["features", "items", "label", "name"])
ALGORITHMS = [
    classification.DecisionTreeClassifier(maxDepth=1),
    classification.FMClassifier(maxIter=1),
    classification.GBTClassifier(maxIter=1, maxDepth=1),
    classification.LinearSVC(maxIter=1),
    classification.LogisticRegression(maxIter=1),
    classification.MultilayerPerceptronClassifier(maxIter=1, layers=[2, 2]),
    classification.NaiveBayes(),
    classification.RandomForestClassifier(numTrees=2, maxDepth=1),
    clustering.BisectingKMeans(k=2, maxIter=1),
    clustering.GaussianMixture(maxIter=1, seed=1),
    clustering.KMeans(maxIter=1),
    clustering.LDA(k=2, maxIter=1),
    regression.AFTSurvivalRegression(maxIter=1, labelCol="x"),
    regression.DecisionTreeRegressor(maxDepth=1),
    regression.FMRegressor(maxIter=1),
    regression.GBTRegressor(maxIter=1, maxDepth=1),
    regression.GeneralizedLinearRegression(maxIter=1),
    regression.IsotonicRegression(),
    regression.LinearRegression(maxIter=1),
    regression.RandomForestRegressor(numTrees=2, maxDepth=1),
    ALS(rank=1, maxIter=1, numUserBlocks=1, numItemBlocks=1, userCol="id", itemCol="label", ratingCol="x"),
    feature.Binarizer(**VECTOR),
    feature.BucketedRandomProjectionLSH(bucketLength=1, **VECTOR),
    feature.ChiSqSelector(),
    feature.CountVectorizer(**WORDS),
    feature.DCT(**VECTOR),
    feature.ElementwiseProduct(scalingVec=Vectors.dense(1, 2), **VECTOR),
    feature.FeatureHasher(inputCols=["name"]),
    feature.HashingTF(**WORDS),
    feature.IDF(**VECTOR),
    feature.Imputer(**NUMBER),
    feature.IndexToString(labels=["a", "b"], **NUMBER),
    feature.Interaction(inputCols=["x", "label"], outputCol="out"),
    feature.MaxAbsScaler(**VECTOR),
    feature.MinHashLSH(**VECTOR),
    feature.MinMaxScaler(**VECTOR),
    feature.NGram(**WORDS),
    feature.Normalizer(**VECTOR),
    feature.OneHotEncoder(**NUMBER),
    feature.PCA(k=1, **VECTOR),
    feature.PolynomialExpansion(**VECTOR),
    feature.QuantileDiscretizer(**NUMBER),
    feature.RegexTokenizer(**TEXT),
    feature.RobustScaler(**VECTOR),
    feature.SQLTransformer(statement="SELECT * FROM __THIS__"),
    feature.StandardScaler(**VECTOR),
    feature.StopWordsRemover(**WORDS),
    feature.StringIndexer(**TEXT),
    feature.TargetEncoder(inputCol="id", outputCol="out"),
    feature.Tokenizer(**TEXT),
    feature.UnivariateFeatureSelector(outputCol="out").setFeatureType("continuous").setLabelType("categorical"),
    feature.VarianceThresholdSelector(outputCol="out"),
    feature.VectorAssembler(inputCols=["x", "features"], outputCol="out"),
    feature.VectorIndexer(**VECTOR),
    feature.VectorSizeHint(inputCol="features", size=2),
    feature.VectorSlicer(indices=[0], **VECTOR),
    feature.Word2Vec(vectorSize=2, **WORDS),
]


def check_rows(frame):
    equal([row.ssn for row in frame.collect()], ["***"] * VISIBLE)


def an_algorithm_is_trained_saved_and_loaded(name, algorithm):
    model = algorithm.fit(people) if isinstance(algorithm, Estimator) else algorithm
    model.write().overwrite().save(f"{OWN}/{name}")
    check_rows(type(model).load(f"{OWN}/{name}").transform(people))


def models_with_distributed_data_work_without_offloading():
    # Spark 4.1 refuses them otherwise.
    key = "spark.connect.session.connectML.mlCache.memoryControl.enabled"
    spark.conf.set(key, False)
    try:
        an_algorithm_is_trained_saved_and_loaded("topics", clustering.LDA(k=2, maxIter=1, optimizer="em"))
        an_algorithm_is_trained_saved_and_loaded("itemsets", fpm.FPGrowth())
    finally:
        spark.conf.unset(key)


def a_model_learns_no_hidden_row_and_no_clear_value():
    words = feature.CountVectorizer(**WORDS).fit(people).vocabulary
    equal(set(words), {"***", *(f"name{it}" for it in range(VISIBLE))})
    summary = regression.LinearRegression().fit(people).summary
    equal(summary.numInstances, VISIBLE)
    check_rows(summary.predictions)


def statistics_and_evaluators_run():
    check_rows(people.sampleBy("ssn", {"***": 1.0}))
    largest = stat.Summarizer.max(people.features)
    equal(people.select(vector_to_array(largest)).first()[0], [VISIBLE, 2])
    assert stat.Correlation.corr(people, "features").collect()
    assert stat.ChiSquareTest.test(people, "features", "label").collect()
    assert stat.KolmogorovSmirnovTest.test(people, "x", "norm", 0.0, 1.0).collect()
    assert fpm.PrefixSpan().findFrequentSequentialPatterns(people.selectExpr("array(items) sequence")).collect()
    assert clustering.PowerIterationClustering(maxIter=1).assignClusters(people.selectExpr("id src", "id + 1 dst")).collect()
    equal(evaluation.RegressionEvaluator(predictionCol="label").evaluate(people), 0)
    equal(evaluation.MulticlassClassificationEvaluator(predictionCol="label").evaluate(people), 1)
    assert abs(evaluation.ClusteringEvaluator(predictionCol="label").evaluate(people)) <= 1


def a_tuned_pipeline_is_saved_only_where_bob_may_write():
    learner = classification.LogisticRegression(maxIter=1, featuresCol="out")
    tuning = CrossValidator(
        estimator=Pipeline(stages=[feature.StandardScaler(**VECTOR), learner]),
        estimatorParamMaps=[{learner.regParam: 0.1}],
        evaluator=evaluation.BinaryClassificationEvaluator(),
        numFolds=2,
        seed=1,
    )
    tuned = tuning.fit(people)
    tuned.write().overwrite().save(f"{OWN}/tuned")
    check_rows(CrossValidatorModel.load(f"{OWN}/tuned").transform(people))
    os.mkdir(OTHER)
    fails(lambda: tuned.bestModel.write().overwrite().save(OTHER), DENIED, "GRANT PATH")
    fails(lambda: PipelineModel.load(OTHER), DENIED, "GRANT PATH")
    equal(os.listdir(OTHER), [])


def a_formula_is_trained_and_saved_but_not_loaded():
    model = feature.RFormula(formula="label ~ x", featuresCol="out").fit(people)
    check_rows(model.transform(people))
    model.save(f"{OWN}/formula")
    fails(lambda: feature.RFormulaModel.load(f"{OWN}/formula"), DENIED, "needs the privilege CODE")


def the_rows_of_a_summary_are_refused_after_a_revoke():
    summary = regression.LinearRegression().fit(people).summary
    admin("REVOKE SELECT ON lab.people FROM bob")
    fails(lambda: summary.predictions.collect(), DENIED, "GRANT SELECT")


run_cases(
    [
        *((an_algorithm_is_trained_saved_and_loaded, type(it).__name__, it) for it in ALGORITHMS),
        models_with_distributed_data_work_without_offloading,
        a_model_learns_no_hidden_row_and_no_clear_value,
        statistics_and_evaluators_run,
        a_tuned_pipeline_is_saved_only_where_bob_may_write,
        a_formula_is_trained_and_saved_but_not_loaded,
        the_rows_of_a_summary_are_refused_after_a_revoke,
    ]
)
